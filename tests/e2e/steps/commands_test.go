package steps

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
)

// world is the environment of the commands: the directory of a stopped member, a snapshot of it, and a backup
// repository.
type world struct {
	t                           *testing.T
	root                        string
	program, ctl                string
	original, snapshot, backups string
	peer                        string
	want                        map[string]string
}

// command is an upkeepctl command that changes files below dir. The test kills it at one of these changes, and then
// runs it again.
type command struct {
	dir     string
	args    []string
	prepare func() // sets up dir before the first of the two runs
	killed  func() // checks the files after the kill
	after   func() // checks the result of a complete run
}

func killCommands(t *testing.T) {
	t.Parallel()
	repository := filepath.Join(t.TempDir(), "repository")
	v := start(t, 1, 2, "--upkeep-backup-to", repository, "--upkeep-backup-full-interval=720h",
		"--upkeep-backup-incremental-interval=720h")
	v.maintenance(schedulepb.Kind_BACKUP, map[string]string{"backup": "full"})().finish()
	v.load.Stop()
	v.checkLoad()
	v.maintenance(schedulepb.Kind_BACKUP, map[string]string{"backup": "incremental"})().finish()
	w := &world{
		t: t, root: filepath.Join(filepath.Dir(t.TempDir()), "world"), program: proc.Build(t, "upkeep"),
		ctl: proc.Build(t, "upkeepctl"), original: v.m.DataDir, peer: v.m.PeerURL, want: contents(t, v.m),
	}
	w.snapshot, w.backups = filepath.Join(w.root, "snapshot.db"), repository
	if err := os.Mkdir(w.root, 0o700); err != nil {
		t.Fatal(err)
	}
	endpoint := []string{"--endpoints", v.m.ClientURL}
	w.everyChange("snapshot save", w.save(append(endpoint, "snapshot", "save")))
	w.everyChange("snapshot save --compress", w.save(append(endpoint, "snapshot", "save", "--compress")))
	proc.Run(t, exec.Command(w.ctl, append(endpoint, "snapshot", "save", w.snapshot)...))
	v.m.Stop()
	w.everyChange("snapshot restore", w.restore("snapshot", "restore", w.snapshot))
	w.everyChange("restore", w.restore("restore", "--from", w.backups))
	w.everyChange("defrag", w.inPlace("defrag"))
	w.everyChange("migrate", w.inPlace("migrate"))
}

// save returns a command that saves a snapshot. If it is killed, it must leave either no file or a complete one.
func (w *world) save(args []string) command {
	dir := filepath.Join(w.root, "saved")
	file := filepath.Join(dir, "snapshot.db")
	return command{
		dir: dir, args: append(args, file),
		prepare: func() { w.must(os.MkdirAll(dir, 0o700)) },
		killed:  func() { w.checkSnapshot(file, true) },
		after: func() {
			w.checkSnapshot(file, false)
			if left, _ := filepath.Glob(dir + "/*"); len(left) != 1 {
				w.t.Errorf("temporary files that were not removed: %v", left)
			}
		},
	}
}

// checkSnapshot checks that a snapshot is complete.
func (w *world) checkSnapshot(file string, mayBeAbsent bool) {
	w.t.Helper()
	if _, err := os.Stat(file); os.IsNotExist(err) && mayBeAbsent {
		return
	}
	to := filepath.Join(w.t.TempDir(), "restored")
	if out, err := exec.Command(w.ctl, "snapshot", "restore", file, "--data-dir", to).CombinedOutput(); err != nil {
		w.t.Errorf("restoring %s: %v: %s", file, err, out)
	}
}

// restore returns a command that restores a data directory. If it is killed, it must leave no directory, a partial one
// that no member starts with, or a complete one.
func (w *world) restore(args ...string) command {
	dir := filepath.Join(w.root, "restored")
	args = append(args, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0="+w.peer, "--initial-advertise-peer-urls", w.peer)
	return command{
		dir: dir, args: args, prepare: func() {},
		killed: func() {
			if _, err := os.Stat(filepath.Join(dir, "member")); err == nil {
				w.starts(dir) // the directory is complete, even if the command did not report success
				w.must(os.RemoveAll(dir))
			} else if begun, _ := filepath.Glob(dir + "/*"); len(begun) > 0 {
				w.refuses(dir)
			}
		},
		after: func() { w.starts(dir) },
	}
}

// inPlace returns a command that changes the directory of a stopped member. A member must be able to start with that
// directory after every kill.
func (w *world) inPlace(verb string) command {
	dir := filepath.Join(w.root, verb)
	return command{
		dir: dir, args: []string{verb, "--data-dir", dir},
		prepare: func() { memberfiles.Copy(w.t, w.original, dir) },
		killed:  func() { w.starts(dir) },
		after: func() {
			if left, _ := filepath.Glob(dir + "/member/snap/*tmp*"); len(left) > 0 {
				w.t.Errorf("temporary files that were not removed: %v", left)
			}
			w.starts(dir)
		},
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// starts checks that a member starts with the directory and has all keys.
func (w *world) starts(dir string) {
	w.t.Helper()
	problems, err := backend.Check(w.t.Context(), filepath.Join(dir, "member", "snap", "db"))
	if err != nil || len(problems) > 0 {
		w.t.Errorf("%v, %v", problems, err)
	}
	m := proc.Single(w.t, w.program, dir, w.peer)
	if got := contents(w.t, m); !maps.Equal(got, w.want) {
		w.t.Errorf("the member has %d keys, want %d", len(got), len(w.want))
	}
	m.Stop()
}

// refuses checks that no member starts with the directory of an interrupted restore.
func (w *world) refuses(dir string) {
	w.t.Helper()
	m := proc.Prepare(w.t, w.program, "m0", dir, w.peer)
	m.Launch()
	if code := m.WaitExit(); code == 0 || !strings.Contains(m.Output(), "broken off") {
		w.t.Errorf("exit code %d for the directory of an interrupted restore: %s", code, m.Output())
	}
}

func (w *world) everyChange(name string, c command) {
	w.t.Helper()
	end := time.Now().Add(longrun.Length(w.t, 0) / 30)
	var recorded steps
	step := func(change proc.Change) string { return nameless(strings.ReplaceAll(change.String(), c.dir, "data")) }
	w.runCommand(c, func(change proc.Change) bool { recorded.addAny(step(change)); return false })
	c.after()
	hits, moments := 0, recorded.killMoments(w.t)
	for i, at := range moments {
		if i >= len(recorded.names) && time.Now().After(end) {
			break
		}
		times, hit := 0, false
		w.runCommand(c, func(change proc.Change) bool {
			if step(change) == at.step {
				times++
			}
			hit = times == at.n
			return hit
		})
		if hit {
			hits++
		}
		c.killed()
		if out, err := exec.Command(w.ctl, c.args...).CombinedOutput(); err != nil {
			w.t.Errorf("run again: %v: %s", err, out)
		}
		c.after()
		if w.t.Failed() {
			w.t.Fatalf("%s failed after a kill instead of %q, occurrence %d", name, at.step, at.n)
		}
	}
	w.t.Logf("%s: %d kills at %d moments, %d kinds of steps", name, hits, len(moments), len(recorded.names))
	// Background work differs between runs, so some moments may not occur again.
	if hits < min(len(moments), len(recorded.names))/2 {
		w.t.Errorf("%s: of the moments %v, only %d occurred again", name, moments, hits)
	}
}

// runCommand runs the command on a new directory. It returns when the command has ended or was killed.
func (w *world) runCommand(c command, fn func(proc.Change) bool) {
	w.t.Helper()
	w.must(os.RemoveAll(c.dir))
	c.prepare()
	killed := false
	cmd := exec.Command(w.ctl, c.args...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	permitted, err := proc.WatchRun(w.t, cmd, c.dir, func(change proc.Change) bool { killed = fn(change); return killed })
	if permitted != nil {
		w.t.Skipf("system calls cannot be intercepted: %v", permitted)
	}
	if err != nil && !killed {
		w.t.Fatalf("%v: %s", err, out.String())
	}
}
