package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	_ "github.com/upkeep-kv/upkeep/tests/support/testenv"
)

// mainVariable is the environment variable that makes TestMain run main. TestMain does not remove it, because upkeep
// executes itself again and still needs it then. Its name must not look like a setting of Upkeep, which would report it
// as unknown.
const mainVariable = "TEST_RUNS_MAIN"

// TestMain lets the test binary act as upkeep, for behavior that can be observed only from outside the process.
func TestMain(m *testing.M) {
	if os.Getenv(mainVariable) != "" {
		main()
	}
	os.Exit(m.Run())
}

// fakeServer is a member that stops when the test closes the channel done.
type fakeServer struct {
	ready, done chan struct{}
	err         error
	closeErr    error
}

func (f *fakeServer) Ready() <-chan struct{} { return f.ready }
func (f *fakeServer) Done() <-chan struct{}  { return f.done }
func (f *fakeServer) Err() error             { return f.err }
func (f *fakeServer) Close() error           { return f.closeErr }

// testProgram returns a program that starts its member with the given function, and the buffers for its stdout and
// stderr.
func testProgram(start func(context.Context) (member, error)) (program, *bytes.Buffer, *bytes.Buffer) {
	var out, errs bytes.Buffer
	return program{
		prepare: func() error { return nil },
		start:   func(ctx context.Context, _ *config.Config, _ *zap.Logger) (member, error) { return start(ctx) },
		notify:  func(string) {}, stdout: &out, stderr: &errs,
	}, &out, &errs
}

func TestExitCodes(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	logFile := filepath.Join(t.TempDir(), "log")
	for _, c := range []struct {
		name     string
		args     string
		server   *fakeServer
		startErr error
		want     int
		out, err string // expected parts of stdout and stderr
		log      string
	}{
		{name: "help", args: "--help", want: 0, out: "--quota-backend-bytes '0'"},
		{name: "version", args: "--version", want: 0, out: "etcd Version: 3.7.5\nGit SHA: "},
		{name: "help as a word", args: "help", want: 0, out: "--quota-backend-bytes '0'"},
		{name: "help of a command", args: "config help", want: 0, out: "--quota-backend-bytes '0'"},
		{name: "version as a word", args: "version", want: 0, out: "etcd Version: 3.7.5\nGit SHA: "},
		{name: "unknown flag", args: "--qouta-backend-bytes=1", want: 2,
			err: "flag provided but not defined: --qouta-backend-bytes; did you mean --quota-backend-bytes?\nRun upkeep --help for all flags.\n"},
		{name: "bad value", args: "--pre-vote=maybe", want: 2, err: "for flag --pre-vote"},
		{
			name: "validation", args: "--max-request-bytes=0", want: 1,
			err: "upkeep: --max-request-bytes must be positive\n",
		},
		{name: "no such log directory", args: "--log-outputs=/no/such/dir/log", want: 1, err: "upkeep: --log-outputs: open /no/such/dir/log"},
		{name: "does not start", startErr: errors.New("port 2379 is taken"), want: 1, log: "port 2379 is taken"},
		{name: "has left earlier", startErr: server.ErrRetired, want: 3, log: "no longer belongs"},
		{name: "stops by itself", server: &fakeServer{done: closed, err: errors.New("disk on fire")}, want: 1, log: "disk on fire"},
		{name: "fails to close", server: &fakeServer{done: closed, closeErr: errors.New("cannot sync")}, want: 1, log: "cannot sync"},
		{name: "was removed", server: &fakeServer{done: closed}, want: 0, log: "starting an upkeep server"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, out, errs := testProgram(func(context.Context) (member, error) { return c.server, c.startErr })
			args := strings.Fields(c.args)
			if c.args == "" {
				args = []string{"--log-outputs=" + logFile}
			}
			if got := p.run(wordsAsFlags(args), nil); got != c.want {
				t.Errorf("exit code %d, want %d", got, c.want)
			}
			if !strings.Contains(out.String(), c.out) || !strings.Contains(errs.String(), c.err) || c.err == "" && errs.Len() > 0 {
				t.Errorf("stdout %q, stderr %q", out, errs)
			}
			if c.log != "" {
				if text, err := os.ReadFile(logFile); err != nil || !strings.Contains(string(text), c.log) {
					t.Errorf("log %q, %v", text, err)
				}
			}
		})
	}
}

// TestWarningsReachTheTerminal checks that warnings are printed to stderr even if the log goes to a file.
func TestWarningsReachTheTerminal(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	dir := t.TempDir()
	file, logFile := filepath.Join(dir, "upkeep.yaml"), filepath.Join(dir, "log")
	if err := os.WriteFile(file, []byte("log-outputs: "+logFile+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, _, errs := testProgram(func(context.Context) (member, error) { return &fakeServer{done: closed}, nil })
	if code := p.run([]string{"--max-wals=1", "--config-file", file}, []string{"ETCD_METRICS=basic"}); code != 0 {
		t.Errorf("exit code %d", code)
	}
	log, err := os.ReadFile(logFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, dropped := range []string{"--max-wals", "ETCD_METRICS"} {
		if !strings.Contains(errs.String(), "setting="+dropped+"\n") || !strings.Contains(string(log), `"setting":"`+dropped+`"`) {
			t.Errorf("%s is not named in stderr %q and the log %s", dropped, errs, log)
		}
	}
}

// TestStartsAgain checks that a member that stops with ErrStartAgain is started again.
func TestStartsAgain(t *testing.T) {
	stopped := make(chan struct{})
	close(stopped)
	starts := 0
	p, _, _ := testProgram(func(context.Context) (member, error) {
		if starts++; starts < 3 {
			return &fakeServer{done: stopped, err: fmt.Errorf("lost: %w", server.ErrStartAgain)}, nil
		}
		return &fakeServer{done: stopped}, nil
	})
	if code := p.run([]string{"--log-outputs=" + filepath.Join(t.TempDir(), "log")}, nil); code != 0 || starts != 3 {
		t.Errorf("exit code %d after %d starts", code, starts)
	}
}

// TestSignalWhileStarting checks that a signal interrupts the start of a member.
func TestSignalWhileStarting(t *testing.T) {
	p, _, _ := testProgram(func(ctx context.Context) (member, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	signals := make(chan os.Signal, 1)
	signals <- syscall.SIGTERM
	cfg := config.Default()
	cfg.Complete()
	if received, err := p.serve(cfg, zap.NewNop(), signals); received != syscall.SIGTERM || err != nil {
		t.Errorf("received %v, %v", received, err)
	}
}

// process runs upkeep as a separate process.
func process(t *testing.T, environ []string, args ...string) *proc.Process {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(append(os.Environ(), mainVariable+"=1"), environ...)
	return proc.Spawn(t, cmd)
}

func memberArgs(t *testing.T, dir string) []string {
	client, peer := "http://"+ports.Address(t), "http://"+ports.Address(t)
	return []string{"--name=m1", "--data-dir=" + dir, "--listen-client-urls=" + client, "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer}
}

// TestServesUntilSignal runs a real member. It must serve, notify the service manager, stop gracefully, and end with
// the signal that it received.
func TestServesUntilSignal(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		p := process(t, []string{"NOTIFY_SOCKET=" + socket}, memberArgs(t, t.TempDir())...)
		p.Await("ready to serve client requests")
		if got := notified(t, manager); got != "READY=1" {
			t.Errorf("the service manager received %q", got)
		}
		if err := p.Cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
		p.WaitExit()
		if !strings.Contains(p.Output(), "closed upkeep server") {
			t.Errorf("after %v:\n%s", s, p.Output())
		}
		if got := notified(t, manager); got != "STOPPING=1" {
			t.Errorf("the service manager received %q", got)
		}
		status, ok := p.Cmd.ProcessState.Sys().(syscall.WaitStatus)
		if !ok || !status.Signaled() || status.Signal() != s {
			t.Errorf("ended with %v, want %v", p.Cmd.ProcessState, s)
		}
	}
}

func notified(t *testing.T, manager *net.UnixConn) string {
	t.Helper()
	message := make([]byte, 100)
	if err := manager.SetReadDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	n, err := manager.Read(message)
	if err != nil {
		t.Fatal(err)
	}
	return string(message[:n])
}

func TestPortInUse(t *testing.T) {
	args := memberArgs(t, t.TempDir())
	taken, err := net.Listen("tcp", strings.TrimPrefix(args[2], "--listen-client-urls=http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	p := process(t, nil, args...)
	p.Await("--listen-client-urls")
	if code := p.WaitExit(); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
}
