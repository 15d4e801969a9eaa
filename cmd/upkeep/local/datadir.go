package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
)

// layoutFile is the name of the layout file in the data directory. Its presence also shows that upkeep local created
// the directory, and that --fresh may delete its contents.
const layoutFile = "upkeep-local.json"

// layout contains the settings that must stay the same in later runs, because the members store each other's addresses.
type layout struct {
	Members  int  `json:"members"`
	Added    int  `json:"added,omitempty"`
	BasePort int  `json:"basePort"`
	TLS      bool `json:"tls,omitempty"`
}

// planDir reads the layout of the last run. Unless --fresh is set, it copies the layout to o, or returns an error if
// the flags contradict the layout. It does not change any files.
func planDir(o *options) (last *layout, err error) {
	last, err = readLayout(o.dataDir)
	if err != nil || last == nil || o.fresh {
		return last, err
	}
	if o.from != "" {
		return nil, fmt.Errorf("%s holds a cluster; to replace it, add --fresh to --from", o.dataDir)
	}
	if o.given["members"] && o.members != last.Members {
		return nil, fmt.Errorf("%s holds a cluster of %d members; to replace it, add --fresh to --members=%d", o.dataDir, last.Members, o.members)
	}
	if o.given["base-port"] && o.basePort != last.BasePort {
		return nil, fmt.Errorf("%s holds a cluster whose first port is %d; to replace it, add --fresh to --base-port=%d", o.dataDir, last.BasePort, o.basePort)
	}
	if o.given["tls"] && o.tls != last.TLS {
		how := map[bool]string{true: "with", false: "without"}
		return nil, fmt.Errorf("%s holds a cluster %s TLS; to replace it, add --fresh to --tls=%v", o.dataDir, how[last.TLS], o.tls)
	}
	o.members, o.added, o.basePort, o.tls = last.Members, last.Added, last.BasePort, last.TLS
	return last, nil
}

// prepareDir prepares the data directory: it deletes the data of the last run if --fresh is set, and writes the layout.
// It returns the layout file, whose lock reserves the directory for this program until the file is closed or the
// program ends.
func prepareDir(o *options, last *layout) (held *os.File, err error) {
	if err := os.MkdirAll(o.dataDir, 0o700); err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(o.dataDir, layoutFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	if err := vfs.LockFile(file, true); err != nil {
		return nil, errors.Join(fmt.Errorf("--data-dir: %s is in use by another upkeep local", o.dataDir), file.Close())
	}
	left, _ := vfs.Find(o.dataDir, engine.SnapshotFiles)
	for _, path := range left {
		_ = os.Remove(path) // it only takes space
	}
	if last != nil && o.fresh {
		err = removeMembers(o.dataDir, last)
	}
	if err == nil && (last == nil || o.fresh) {
		err = writeLayout(file, o.layout())
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (o *options) layout() layout { return layout{o.members, o.added, o.basePort, o.tls} }

// writeLayout rewrites the layout in place. Replacing the file would lose the lock that prepareDir took.
func writeLayout(file *os.File, l layout) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if err := file.Truncate(0); err != nil {
		return err
	}
	_, err = file.WriteAt(append(text, '\n'), 0)
	return err
}

// readLayout returns the layout of the last run. It returns nil if the directory is missing or empty, and an error if
// upkeep local did not create it.
func readLayout(dir string) (*layout, error) {
	text, err := os.ReadFile(filepath.Join(dir, layoutFile))
	if err == nil {
		last := &layout{}
		if err := json.Unmarshal(text, last); err != nil || last.Members < 1 {
			return nil, fmt.Errorf("--data-dir: %s is damaged; remove %s to start over", filepath.Join(dir, layoutFile), dir)
		}
		return last, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("--data-dir: %w", err)
	case len(entries) > 0:
		return nil, fmt.Errorf("--data-dir: %s is not empty and was not created by upkeep local", dir)
	}
	return nil, nil
}

// removeMembers deletes the data that earlier runs created, and nothing else.
func removeMembers(dir string, last *layout) error {
	for _, s := range (&options{members: last.Members, basePort: last.BasePort, dataDir: dir}).specs() {
		if err := os.RemoveAll(s.dataDir); err != nil {
			return fmt.Errorf("--fresh: %w", err)
		}
	}
	if err := os.RemoveAll(filepath.Dir(certificatesIn(dir).authority)); err != nil {
		return fmt.Errorf("--fresh: %w", err)
	}
	return nil
}

// memberDirs returns the paths of the members' directories in dir.
func memberDirs(dir string) ([]string, error) {
	paths, err := vfs.Find(dir, "m*")
	return slices.DeleteFunc(paths, func(path string) bool { return !memberName.MatchString(filepath.Base(path)) }), err
}

var memberName = regexp.MustCompile(`^m[1-9]$`)
