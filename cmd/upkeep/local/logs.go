package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

const (
	// logBytes is the size at which the log gets olderSuffix, and a new one begins.
	logBytes    = 8 << 20
	olderSuffix = ".1"
)

// logFile keeps the output of a cluster, without colors. It ignores errors, because the cluster must not depend on it.
type logFile struct {
	path string

	mu   sync.Mutex
	file *os.File
}

func (w *workspace) openLog() error {
	dir := w.config.Dir
	if w.dir != nil {
		dir = w.dir.path
	}
	w.log = &logFile{path: absolute(filepath.Join(dir, logName))}
	if err := w.log.open(); err != nil {
		return err
	}
	w.atEnd(w.log.close)
	fmt.Fprintf(w.log, "upkeep local started at %s\n", time.Now().Format(time.DateTime))
	if w.mode == "start" { // nobody reads its standard error
		return debug.SetCrashOutput(w.log.file, debug.CrashOptions{})
	}
	return nil
}

func (l *logFile) open() (err error) {
	if l.file, err = vfs.OpenShared(l.path, os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_, err = l.file.Seek(0, io.SeekEnd)
	}
	return err
}

func (l *logFile) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size, _ := l.file.Seek(0, io.SeekEnd); size > logBytes && os.Rename(l.path, l.path+olderSuffix) == nil {
		l.file.Close()
		_ = l.open()
	}
	_, _ = l.file.Write(colorCode.ReplaceAll(text, nil))
	return len(text), nil
}

func (l *logFile) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.Close()
	return nil
}

// printLogs executes the command "logs". With a data directory, it also works after the cluster has ended.
func (o *options) printLogs() error {
	path, runs := filepath.Join(o.Dir, logName), func() bool { return project.IsRunning(o.Dir) }
	if o.controlURL() != "" {
		r, err := o.connect()
		if err != nil {
			return err
		}
		if r.Log == "" {
			return errors.New("this cluster keeps no log; with --json, --logs writes it to standard error")
		}
		path, runs = r.Log, func() bool { _, err := o.connect(); return err == nil }
	}
	prefix := ""
	if len(o.words) > 1 {
		prefix = "m" + strings.TrimPrefix(o.words[1], "m") + " "
	}
	err := copyLog(os.Stdout, path, prefix, func() bool {
		if o.follow {
			time.Sleep(4 * pollInterval)
		}
		return o.follow && runs()
	})
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no log in %s; start a cluster with: %s", o.Dir, commandFor(o.Dir, "start"))
	}
	return err
}

// copyLog prints the lines of a log that have a prefix. At its end, it calls more, which waits, and reports whether
// further lines may come.
func copyLog(out io.Writer, path, prefix string, more func() bool) error {
	file, err := vfs.OpenShared(path+olderSuffix, os.O_RDONLY, 0)
	if err != nil {
		file, err = vfs.OpenShared(path, os.O_RDONLY, 0)
	}
	for partial, last := "", false; err == nil; {
		// Look for a new file first. If there is one, the read gets all lines of the old one.
		own, _ := file.Stat()
		newest, missing := os.Stat(path)
		replaced := missing == nil && !os.SameFile(own, newest)
		text, failure := io.ReadAll(file)
		lines := strings.SplitAfter(partial+string(text), "\n")
		partial, lines = lines[len(lines)-1], lines[:len(lines)-1]
		lines = slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, prefix) })
		switch _, err = io.WriteString(out, strings.Join(lines, "")); {
		case failure != nil || err != nil || last && !replaced:
			return errors.Join(failure, err, file.Close())
		case replaced:
			file.Close()
			file, err = vfs.OpenShared(path, os.O_RDONLY, 0)
		default:
			last = !more()
		}
	}
	return err
}

// tail keeps the last tailBytes bytes written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

const tailBytes = 8 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	if extra := len(t.text) - tailBytes; extra > 0 {
		t.text = slices.Delete(t.text, 0, extra)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
