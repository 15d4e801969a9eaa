package local

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// logName is the log in the data directory. The other files there are those of package project, of the members and of
// refound.go.
const logName = "upkeep-local.log"

// layout is what a run remembers for the next one.
type layout struct {
	localcluster.Plan
	// HomePort is the base port to which the cluster returns, after a run for a program has found it taken.
	HomePort     int    `json:"homePort,omitempty"`
	ConsolePort  int    `json:"consolePort,omitempty"`
	ConsoleToken string `json:"consoleToken,omitempty"`
}

// dataDir is a data directory that this process has locked.
type dataDir struct {
	path string
	file *os.File
	// saved is the content of the file. It has no members if the directory is new.
	saved layout
}

var errInUse = errors.New("is in use by another upkeep local")

// openDataDir creates and locks a directory.
func openDataDir(path string) (*dataDir, error) {
	if err := checkOwnership(path); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(path, project.LayoutFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	d := &dataDir{path: path, file: file}
	if err = d.lock(); err == nil {
		err = d.load()
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	left, _ := vfs.FindTemp(path, engine.SnapshotFiles)
	for _, path := range append(left, d.at(project.ControlFile)) {
		_ = os.Remove(path) // they do no harm
	}
	if _, err := os.Lstat(d.at(".gitignore")); err != nil {
		_ = os.WriteFile(d.at(".gitignore"), []byte("*\n!.gitkeep\n!.keep\n"), 0o600) // the cluster works without it
	}
	return d, nil
}

func (d *dataDir) at(names ...string) string { return filepath.Join(d.path, filepath.Join(names...)) }

// checkOwnership returns an error if a directory has other contents than a cluster. It ignores hidden files, and those
// that file managers and file systems add.
func checkOwnership(path string) error {
	entries, err := os.ReadDir(path)
	foreign := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case name == project.LayoutFile:
			return nil
		case name[0] == '.' && !e.IsDir(), name == "Thumbs.db", name == "desktop.ini", name == "lost+found":
		default:
			foreign = cmp.Or(foreign, name)
		}
	}
	if foreign != "" {
		return fmt.Errorf("%s is not empty and was not created by upkeep local; move %q, or choose another directory",
			path, foreign)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// lock takes the lock. It waits for processes that only test it in project.IsRunning.
func (d *dataDir) lock() error {
	for attempt := 0; ; attempt++ {
		if err := vfs.LockFile(d.file, true); !errors.Is(err, vfs.ErrLocked) {
			return err
		}
		if project.IsRunning(d.path) || attempt == 1000 {
			return fmt.Errorf("%s %w; end it with: %s", d.path, errInUse, commandFor(d.path, "stop"))
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (d *dataDir) load() error {
	text, err := io.ReadAll(d.file)
	if members, _ := memberDirs(d.path); err != nil || len(text) == 0 && len(members) == 0 {
		return err
	}
	l := &d.saved
	if json.Unmarshal(text, l) != nil || l.Members > localcluster.MaxMembers || len(l.Specs()) == 0 ||
		l.Added < 0 || l.Added >= l.Members {
		return fmt.Errorf("%s is damaged; remove %s to start over", d.file.Name(), d.path)
	}
	return d.completeRefounding()
}

// save rewrites the layout in place, because replacing the file would lose its lock. Spaces overwrite the rest of a
// longer layout, so that a crash never leaves an empty file.
func (d *dataDir) save(l layout) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	info, err := d.file.Stat()
	if err != nil {
		return err
	}
	padding := bytes.Repeat([]byte(" "), max(0, int(info.Size())-len(text)-1))
	if _, err := d.file.WriteAt(slices.Concat(text, padding, []byte("\n")), 0); err != nil {
		return err
	}
	d.saved = l
	return d.file.Sync()
}

// removeMembers deletes the data that earlier runs created, and nothing else.
func (d *dataDir) removeMembers() error {
	dirs, err := memberDirs(d.path)
	for _, dir := range append(dirs, d.at("tls"), d.at(previousDir)) {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// isDeleted reports whether somebody has deleted or moved the directory.
func (d *dataDir) isDeleted() bool {
	own, ownErr := d.file.Stat()
	found, err := os.Stat(d.file.Name())
	return errors.Is(err, fs.ErrNotExist) || err == nil && ownErr == nil && !os.SameFile(own, found)
}

// keepOwner gives the files that a run as root has created to the owner of the directory.
func (d *dataDir) keepOwner() {
	paths, _ := memberDirs(d.path) // best effort, like the change itself
	for _, pattern := range []string{
		"tls", nextDir, previousDir, project.LayoutFile, logName + "*",
		engine.RescuedFiles, engine.KeptDir, ".gitignore",
	} {
		found, _ := vfs.Find(d.path, pattern)
		paths = append(paths, found...)
	}
	for _, path := range paths {
		vfs.InheritOwner(path)
	}
}

func (d *dataDir) close() error {
	if !d.isDeleted() {
		d.keepOwner()
		_ = os.Remove(d.at(project.ControlFile)) // it does not count without the lock
	}
	return errors.Join(vfs.UnlockFile(d.file), d.file.Close())
}

// memberDirs returns the paths of the members' directories in dir.
func memberDirs(dir string) ([]string, error) {
	paths, err := vfs.Find(dir, "m*")
	return slices.DeleteFunc(paths, func(path string) bool { return !memberName.MatchString(filepath.Base(path)) }), err
}

var memberName = regexp.MustCompile(`^m[1-9]$`)
