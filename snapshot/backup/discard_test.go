package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

type discardFunc func(path string) error

func (f discardFunc) Discard(path string) error { return f(path) }

func TestDiscardRestored(t *testing.T) {
	crash := func(string) error { return nil } // leaves the file, as a crash before its removal would
	for name, c := range map[string]struct {
		verificationBytes int64
		discard           discardFunc
		stays             bool
		wantLeft          int // files and directories in scratch
	}{
		"enough space":   {discard: os.Remove, wantLeft: 1},
		"a small disk":   {verificationBytes: 1 << 60, discard: os.Remove, stays: true, wantLeft: 1},
		"a member stops": {discard: func(string) error { return errors.New("closed") }, wantLeft: 1},
		"a crash":        {discard: crash, wantLeft: 2},
	} {
		t.Run(name, func(t *testing.T) {
			scratch := t.TempDir()
			dir, err := os.MkdirTemp(scratch, scratchPattern)
			file := restoredFile(dir)
			err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600))
			if err != nil {
				t.Fatal(err)
			}
			discardRestored(dir, c.verificationBytes, c.discard)
			if _, err := os.Stat(file); (err == nil) != c.stays {
				t.Errorf("the database stays in its directory: %t, want %t", err == nil, c.stays)
			}
			if left, err := os.ReadDir(scratch); len(left) != c.wantLeft {
				t.Errorf("scratch has %v (%v), want %d entries", left, err, c.wantLeft)
			}
			err = Tidy(scratch)
			if left, _ := os.ReadDir(scratch); len(left) > 0 || err != nil {
				t.Errorf("Tidy has left %v: %v", left, err)
			}
		})
	}
}
