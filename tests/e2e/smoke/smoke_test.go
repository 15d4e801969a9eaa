package smoke

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// programs describes how to run upkeep and upkeepctl on one system.
type programs struct {
	t testing.TB
	// upkeep and upkeepctl are the commands that start the programs, to which arguments are appended.
	upkeep, upkeepctl []string
	environ           []string // in addition to the environment of the test
	// path converts an absolute path to the notation of the system.
	path func(string) string
	// killsPaused reports whether killing `upkeep local` also ends those members that are paused.
	killsPaused bool
	dir         string // working directory of all programs
}

func native(t testing.TB) *programs {
	return &programs{
		t: t, upkeep: []string{proc.Build(t, "upkeep")}, upkeepctl: []string{proc.Build(t, "upkeepctl")},
		path: func(path string) string { return path }, dir: t.TempDir(), killsPaused: runtime.GOOS != "darwin",
	}
}

func TestNative(t *testing.T) { play(native(t)) }

func TestWindows(t *testing.T) {
	longrun.Only(t)
	p := windows(t)
	play(p)
	mission, _ := p.start(p.upkeep, "learn", "rescue", "stuck")
	mission.Await("needs a Unix shell")
}

// play runs all steps with the given programs, and checks the result of each step with a read.
func play(p *programs) {
	t := p.t
	free := ports.Free(t, 2)
	client, peer := loopback(free[0]), loopback(free[1])
	start := func(dataDir string) *proc.Process {
		m, _ := p.start(p.upkeep, "--name=m1", "--data-dir="+dataDir, "--listen-client-urls=http://"+client,
			"--advertise-client-urls=http://"+client, "--listen-peer-urls=http://"+peer, "--initial-advertise-peer-urls=http://"+peer,
			"--initial-cluster=m1=http://"+peer)
		m.Await("ready to serve client requests")
		return m
	}
	ctl := func(args ...string) string {
		return p.run(append([]string{"--endpoints=" + client, "--command-timeout=1m"}, args...)...)
	}
	want := func(key, value string, flags ...string) {
		t.Helper()
		if got := ctl(append([]string{"get", "--print-value-only", key}, flags...)...); strings.TrimSpace(got) != value {
			t.Fatalf("%s is %q, want %q", key, got, value)
		}
	}

	member := start("data")
	large := strings.Repeat("x", 20_000) // a command line on Windows has room for 32,767 characters
	for range 5 {
		ctl("put", "large", large)
	}
	ctl("put", "small", "first")
	ctl("put", "small", "second")
	want("small", "first", "--rev=7")
	ctl("compact", "8")
	// The second defragmentation replaces a file that is itself the result of a defragmentation.
	for range 2 {
		ctl("defrag")
		want("small", "second")
	}
	if left, err := filepath.Glob(filepath.Join(p.dir, "data", "member", "snap", "db.*")); err != nil || len(left) > 0 {
		t.Errorf("defragmentation left temporary files behind: %v, %v", left, err)
	}
	ctl("snapshot", "save", "backup.db")
	ctl("put", "small", "third")

	member.Kill()
	member = start("data")
	want("small", "third")
	want("large", large)
	member.Kill()

	// An absolute path has a drive letter on Windows.
	restored := p.path(filepath.Join(p.dir, "restored"))
	p.run("snapshot", "restore", p.path(filepath.Join(p.dir, "backup.db")), "--data-dir="+restored, "--name=m1",
		"--initial-cluster=m1=http://"+peer, "--initial-advertise-peer-urls=http://"+peer)
	member = start(restored)
	want("small", "second")
	member.Kill()

	p.playLocal()
	p.playBackground()
	p.playLab()
}

// playLab runs a lab that passes the path of a data directory to upkeepctl.
func (p *programs) playLab() {
	base := ports.FreeWith(p.t, 1, 2, 10, 11, 12, 20, 21, 22)
	lab, _ := p.start(p.upkeep, "learn", "--yes", fmt.Sprint("--base-port=", base), "5.1")
	lab.Await("In the source of Upkeep")
	const wineCannotRemove = "unlinkat C:" // see the documentation of the package
	if lab.WaitExit() != 0 && !strings.Contains(lab.Output(), wineCannotRemove) {
		p.t.Errorf("the lab has failed:\n%s", lab.Output())
	}
}

// playBackground controls a cluster in the background, and continues with its data for one command.
func (p *programs) playBackground() {
	local := func(want string, args ...string) {
		p.t.Helper()
		command, _ := p.start(p.upkeep, append([]string{"local", "--data-dir=background"}, args...)...)
		if command.Await(want); command.WaitExit() != 0 {
			p.t.Fatalf("%s:\n%s", args, command.Output())
		}
	}
	base := ports.FreeWith(p.t, 1, 2, 3)
	defer local("cluster", "stop")
	local("in the background", "start", "--members=1", fmt.Sprint("--base-port=", base))
	local("already running", "start")
	local("ETCDCTL_ENDPOINTS.*"+loopback(base), "env")
	p.run("--endpoints="+loopback(base), "--command-timeout=1m", "put", "k", "kept")
	local("m1 was killed", "kill", "leader")
	local("m1 serves clients", "start", "1")
	local("m1 was killed", "logs")
	local("the cluster has stopped", "stop")
	local("kept", "exec", "--", p.path(p.upkeepctl[len(p.upkeepctl)-1]), "--command-timeout=1m", "get", "k")
}

// playLocal pauses, kills and restarts a member of `upkeep local`. Then it kills `upkeep local` and checks that the
// members end too.
func (p *programs) playLocal() {
	base := ports.FreeWith(p.t, 1, 2, 10, 11, 12, 20, 21, 22)
	client := loopback(base)
	args := []string{
		"local", "--logs", "--members=3", "--data-dir=local", "--color=never", fmt.Sprintf("--base-port=%d", base),
		"--",
	}
	local, input := p.start(p.upkeep, append(args, proc.Steady()...)...)
	local.Await("A cluster of 3 on this machine")
	p.run("--endpoints="+client, "--command-timeout=1m", "put", "k", "v")
	for _, step := range []struct{ command, said string }{
		{"pause 1", "m1 is paused"}, {"resume 1", "m1 continues"},
		{"kill 1", "m1 was killed"}, {"start 1", "ready to serve client requests"},
		{"stop 1", "m1 has stopped"}, {"start 1", "ready to serve client requests"},
	} {
		fmt.Fprintln(input, step.command)
		local.Await(step.said)
	}
	if got := p.run("--endpoints="+client, "--command-timeout=1m", "get", "--print-value-only", "k"); strings.TrimSpace(got) != "v" {
		p.t.Errorf("k is %q", got)
	}
	if p.killsPaused {
		fmt.Fprintln(input, "pause 1")
		local.Await("m1 is paused")
	}
	local.Kill()
	wait.Until(p.t, "the members end with the program that started them", func() bool {
		conn, err := net.Dial("tcp", client)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func (p *programs) command(line []string, args ...string) *exec.Cmd {
	cmd := exec.Command(line[0], append(line[1:len(line):len(line)], args...)...)
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), p.environ...)
	cmd.SysProcAttr = child.Attributes(false)
	return cmd
}

// run runs upkeepctl and returns its standard output.
func (p *programs) run(args ...string) string {
	p.t.Helper()
	cmd := p.command(p.upkeepctl, args...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("upkeepctl %.200s: %v\n%s", strings.Join(args, " "), err, said.String())
	}
	return string(out)
}

// start starts a program that runs until it is killed or the test ends.
func (p *programs) start(line []string, args ...string) (running *proc.Process, input io.Writer) {
	p.t.Helper()
	cmd := p.command(line, args...)
	cmd.WaitDelay = time.Second // Wine's server and paused members outlive the program, and keep its output open
	input, err := cmd.StdinPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	return proc.Spawn(p.t, cmd), input
}
