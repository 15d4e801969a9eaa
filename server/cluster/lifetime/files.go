package lifetime

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/usersfile"
)

const (
	// filesPoll is how often the files are checked.
	filesPoll = 5 * time.Second
	// mostErrorRunes limits the text of an error, which may quote a whole line of a wrong file.
	mostErrorRunes = 500
)

// Files reports the files that a running member reads again, and that have become invalid: the users, the list of
// machines, and those for TLS. The member keeps running, so nothing else would show that their changes have no effect.
// Only Watch reads files, so a disk that hangs delays neither the status nor the metrics.
type Files struct {
	Config       *config.Config
	Certificates interface{ CheckFiles() []error }
	Logger       *zap.Logger

	problems atomic.Pointer[[]string]
}

// Check reads the files, and returns an error for each that is invalid.
func (f *Files) Check() []error {
	errs := f.Certificates.CheckFiles()
	if err := f.Config.CheckMachines(); err != nil {
		errs = append(errs, err)
	}
	if f.Config.UsersFile != "" {
		if _, err := usersfile.Read(f.Config.UsersFile); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// Watch checks the files and logs each new problem, until ctx ends.
func (f *Files) Watch(ctx context.Context) {
	for {
		var problems []string
		for _, err := range f.Check() {
			cause := strings.ToValidUTF8(fmt.Sprintf("%.*s", mostErrorRunes, err), "?") // for a string of protobuf
			problem := fmt.Sprintf("%s cannot use a file until it is corrected, which needs no restart: %s",
				f.Config.Name, cause)
			if problems = append(problems, problem); !slices.Contains(f.Problems(), problem) {
				f.Logger.Warn("found a file that cannot be used; correct it", zap.String("error", cause))
			}
		}
		f.problems.Store(&problems)
		if routine.Sleep(ctx, filesPoll) != nil {
			return
		}
	}
}

// Problems returns a line with a remedy for each file that was invalid at the last check.
func (f *Files) Problems() []string {
	if problems := f.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}
