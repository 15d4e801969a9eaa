//go:build linux

package badinput

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/executable"
)

// TestDataDirInUse starts a second member on the data directory of a running member of Upkeep or of etcd. The error
// must name the flag and the process, and the running member must not be disturbed.
func TestDataDirInUse(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"upkeep", "etcd"} {
		t.Run(name, func(t *testing.T) {
			program := upkeep(t)
			if name == "etcd" {
				program = proc.Peer(t, "etcd")
			}
			owner := proc.Single(t, program, filepath.Join(t.TempDir(), "data"), peerURL(t))
			client := owner.Client()
			put(t, client, "before", "1")
			second := proc.Prepare(t, upkeep(t), "m0", owner.DataDir, peerURL(t))
			fails(t, second, fmt.Sprintf(`--data-dir .*%s.*process %d \(%s\)`, owner.DataDir, owner.Pid(), name))
			put(t, client, "after", "2")
		})
	}
}

// TestWALDirInUse checks that two members with separate data directories cannot share a log directory.
func TestWALDirInUse(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "wal")
	owner := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t), "--wal-dir", log)
	put(t, owner.Client(), "k", "v")
	second := proc.Prepare(t, upkeep(t), "m0", filepath.Join(t.TempDir(), "data"), peerURL(t), "--wal-dir", log)
	fails(t, second, fmt.Sprintf(`--wal-dir .*%s.*process %d \(upkeep\)`, log, owner.Pid()))
	put(t, owner.Client(), "k", "w")
	owner.Stop()
	owner.Restart()
	if got := get(t, owner.Client(), "k"); got != "w" {
		t.Errorf("k is %q", got)
	}
}

// TestDirectoryRefused checks that a file, or a directory without write permission, is refused as a data directory.
func TestDirectoryRefused(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	for dir := base; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		check(t, os.Chmod(dir, 0o755))
	}
	file, readOnly, open := filepath.Join(base, "file"), filepath.Join(base, "readonly"), filepath.Join(base, "open")
	check(t, os.WriteFile(file, []byte("something else"), 0o600))
	check(t, os.Mkdir(readOnly, 0o555))
	check(t, os.Mkdir(open, 0o777))
	check(t, os.Chmod(open, 0o777))
	denied := filepath.Join(base, "denied")
	check(t, os.MkdirAll(filepath.Join(denied, "member", "snap"), 0o755))
	for _, c := range []struct {
		name, data, wal string
		want            string
	}{
		{"data is a file", file, "", `--data-dir .*/file.* is a file, not a directory`},
		{"below a file", filepath.Join(file, "data"), "", `--data-dir .*/file/data.*not a directory`},
		{"data cannot be made", filepath.Join(readOnly, "data"), "", `--data-dir .*/readonly/data.*permission denied`},
		{"data cannot be written", readOnly, "", `--data-dir .*/readonly.*permission denied`},
		{"snap cannot be written", denied, "", `--data-dir .*/denied.* not writable.*permission denied`},
		{"log is a file", filepath.Join(open, "a"), file, `--wal-dir .*/file.* is a file, not a directory`},
		{"log cannot be made", filepath.Join(open, "b"), filepath.Join(readOnly, "wal"), `--wal-dir .*/readonly/wal.*permission denied`},
		{"log cannot be written", filepath.Join(open, "c"), readOnly, `--wal-dir .*/readonly.*permission denied`},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := proc.Prepare(t, upkeep(t), "m0", c.data, peerURL(t), "--wal-dir", c.wal).Arguments()
			uid := uint32(0)
			if os.Getuid() == 0 {
				uid = nobody // root may write to any directory
			}
			runAs(t, uid, upkeepFor(t, uid), args...).says(t, 1, c.want)
		})
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "something else" {
		t.Errorf("the existing file was changed to %q, %v", text, err)
	}
}

// TestFilesOfAnotherUser checks the error for a data directory whose files belong to root, for example after a copy. It
// must not claim that the directory is in use, and must say how to fix the owner.
func TestFilesOfAnotherUser(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can give files away")
	}
	m := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t))
	m.Stop()
	for dir := filepath.Dir(m.DataDir); dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		check(t, os.Chmod(dir, 0o755))
	}
	program := upkeepFor(t, nobody)
	give := func(owner int, paths ...string) {
		for _, path := range paths {
			check(t, os.Chown(filepath.Join(m.DataDir, path), owner, owner))
		}
	}
	refused := func(file string) {
		t.Helper()
		result := runAs(t, nobody, program, m.Arguments()...)
		result.says(t, 1, `--data-dir [^ ]*/data.*`+file+`: permission denied; its files must belong to the user that runs this \(uid 65534\)`)
	}
	refused("member/snap/[^ ]*")
	give(nobody, ".", "member", "member/snap", "member/wal")
	segments, err := filepath.Glob(filepath.Join(m.DataDir, "member", "wal", "*.wal"))
	check(t, err)
	refused(filepath.Base(segments[0]))
	give(nobody, filepath.Join("member", "wal", filepath.Base(segments[0])))
	refused("member/snap/log.id")
	give(nobody, "member/snap/log.id")
	refused("member/snap/db")
}

// upkeepFor returns the path of a program that the user may execute. The module may be in root's home directory.
func upkeepFor(t *testing.T, uid uint32) string {
	t.Helper()
	if uid == 0 {
		return upkeep(t)
	}
	program, err := os.ReadFile(upkeep(t))
	check(t, err)
	dir, err := os.MkdirTemp("", "upkeep")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	check(t, os.Chmod(dir, 0o755))
	path := filepath.Join(dir, "upkeep")
	executable.Write(t, path, program)
	return path
}
