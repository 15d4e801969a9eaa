package repair

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// verdictFile is an empty file next to the database. It exists while a verdict stands.
const verdictFile = "outvoted.mark"

// verdict records that a majority has contradicted the database. Unlike the alarm, no client can end it.
type verdict struct {
	database *backend.Backend
	files    vfs.FS
	logger   *zap.Logger

	changing routine.Mutex // orders the changes of passed and of the file
	passed   atomic.Bool
}

// openVerdict returns the verdict that the last process has left. A file that cannot be examined counts as one.
func openVerdict(database *backend.Backend, files vfs.FS, logger *zap.Logger) *verdict {
	v := &verdict{database: database, files: files, logger: logger}
	_, err := files.Stat(v.path(""))
	v.passed.Store(!errors.Is(err, fs.ErrNotExist))
	return v
}

func (v *verdict) path(prefix string) string {
	return filepath.Join(filepath.Dir(v.database.Path()), prefix+verdictFile)
}

func (v *verdict) stands() bool { return v.passed.Load() }

// pass records the verdict, and takes the confirmation from the database.
func (v *verdict) pass() {
	v.changing.Lock()
	defer v.changing.Unlock()
	v.database.SetTrusted(true) // the seal preserves this
	v.passed.Store(true)
	if err := vfs.WriteFile(v.files, v.path("tmp-"), v.path(""), nil); err != nil {
		v.logger.Warn("failed to record that this member differs; repair it before you disarm", zap.Error(err))
	}
}

// review lifts the verdict once a comparison has confirmed the database. It also does so if the member is alone,
// because an operator has then chosen its data.
func (v *verdict) review(alone bool) {
	v.changing.Lock()
	defer v.changing.Unlock()
	if alone || !v.database.Unconfirmed() {
		v.liftLocked()
	}
}

func (v *verdict) lift() {
	v.changing.Lock()
	defer v.changing.Unlock()
	v.liftLocked()
}

func (v *verdict) liftLocked() {
	if !v.passed.Swap(false) {
		return
	}
	if err := errors.Join(v.files.RemoveAll(v.path("")), v.files.SyncDir(filepath.Dir(v.path("")))); err != nil {
		v.logger.Warn("failed to remove the mark of an outvoted member; the next start may wait for a comparison",
			zap.Error(err))
	}
}
