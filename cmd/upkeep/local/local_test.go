package local

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	_ "github.com/upkeep-kv/upkeep/tests/support/testenv"
)

// TestMain lets the test binary act as upkeep local, and as a fake member that upkeep local starts.
func TestMain(m *testing.M) {
	switch os.Getenv("LOCAL_TEST_PART") {
	case "member":
		os.Exit(fakeMember())
	case "local":
		os.Setenv("LOCAL_TEST_PART", "member")
		os.Exit(Main(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// fakeMember serves /health and records its starts in the data directory. It fails if that directory contains a file
// named "broken", and never serves clients with one named "stuck".
func fakeMember() int {
	cfg, err := config.Parse(os.Args[1:], os.Environ())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return config.ExitCode(err)
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return 1
	}
	starts, err := os.OpenFile(filepath.Join(cfg.DataDir, "starts"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return 1
	}
	fmt.Fprintln(starts, os.Getpid())
	fmt.Fprintf(os.Stderr, `{"level":"info","ts":"2026-01-02T10:04:05.123456Z","caller":"x/y.go:1","msg":"fake member","quota":%d}`+"\n", cfg.QuotaBackendBytes)
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "broken")); err == nil {
		fmt.Fprintln(os.Stderr, "cannot go on")
		return 3
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "stuck")); err == nil {
		<-stop
		return 0
	}
	l, err := net.Listen("tcp", cfg.ListenClientURLs[0].Host)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if cfg.ClientTLS.CertFile != "" {
		server, err := localcluster.Plan{Dir: filepath.Dir(cfg.DataDir)}.Certificates().Client()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		pair, err := tls.LoadX509KeyPair(cfg.ClientTLS.CertFile, cfg.ClientTLS.KeyFile)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: server.RootCAs, ClientAuth: tls.RequireAndVerifyClientCert})
	}
	go func() { _ = http.Serve(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) }()
	<-stop
	fmt.Fprintln(os.Stderr, `{"level":"warn","msg":"peer became inactive"}`)
	fmt.Fprintln(os.Stdout, "stopped gracefully")
	return 0
}

// patience is the timeout for each wait in these tests.
const patience = 2 * time.Minute

// transcript collects output and lets a test wait for a text in it.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
	more chan struct{} // closed and replaced with every write
}

func newTranscript() *transcript { return &transcript{more: make(chan struct{})} }

func (s *transcript) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.more)
	s.more = make(chan struct{})
	return s.text.Write(p)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// await waits until the output contains the texts, in the given order.
func (s *transcript) await(t *testing.T, texts ...string) {
	t.Helper()
	timeout := time.After(patience)
	from := 0
	for _, text := range texts {
		for {
			s.mu.Lock()
			all, more := s.text.String(), s.more
			s.mu.Unlock()
			if at := strings.Index(all[from:], text); at >= 0 {
				from += at + len(text)
				break
			}
			select {
			case <-more:
			case <-timeout:
				t.Fatalf("no %q after the first %d bytes of:\n%s", text, from, all)
			}
		}
	}
}

// skip discards the output so far.
func (s *transcript) skip() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Reset()
}

// testOptions returns options for n members, on ports that stay free while the members are down.
func testOptions(t *testing.T, n int, extra ...string) *options {
	t.Helper()
	o := defaultOptions()
	o.Members, o.Dir, o.Flags = n, filepath.Join(t.TempDir(), "data"), extra
	var offsets []int
	for i := range n {
		offsets = append(offsets, 10*i, 10*i+1, 10*i+2)
	}
	o.BasePort = ports.FreeWith(t, offsets[1:]...)
	return o
}

// session runs a cluster of fake members in the test process.
type session struct {
	out      *transcript
	commands chan string
	cancel   context.CancelFunc
	done     chan struct{}
	err      error // valid once done is closed
}

// typedLines is an input that receives its lines from a channel.
type typedLines chan string

func (lines typedLines) Read(p []byte) (int, error) {
	if line, open := <-lines; open {
		return copy(p, line+"\n"), nil
	}
	return 0, io.EOF
}

func startSession(t *testing.T, o *options) *session {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	s := &session{out: newTranscript(), commands: make(chan string), cancel: cancel, done: make(chan struct{})}
	t.Setenv("LOCAL_TEST_PART", "member")
	o.logs = true
	go func() {
		defer close(s.done)
		out := o.quiet(s.out)
		s.err = o.runForUser(ctx, out, false, func(ctx context.Context, i *instance, _ <-chan struct{}) error {
			return (&prompt{cluster: i, out: out, editor: editor.New(typedLines(s.commands), out)}).play(ctx)
		})
	}()
	t.Cleanup(func() { cancel(); <-s.done; close(s.commands) })
	return s
}

func (s *session) end(t *testing.T) error {
	t.Helper()
	s.cancel()
	select {
	case <-s.done:
	case <-time.After(patience):
		t.Fatalf("the cluster does not stop:\n%s", s.out)
	}
	return s.err
}

func startsOf(t *testing.T, o *options, number int) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(o.Specs()[number-1].DataDir, "starts"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(text))
}

func TestClusterRunsAndStops(t *testing.T) {
	o := testOptions(t, 3, "--quota-backend-bytes=12345")
	s := startSession(t, o)
	s.out.await(t, bannerStart)
	for _, want := range []string{"m1 │ ", "m2 │ ", "m3 │ ", "fake member quota=12345", "m2 serves clients on " + o.Specs()[1].ClientURL()} {
		if !strings.Contains(s.out.String(), want) {
			t.Errorf("no %q in\n%s", want, s.out)
		}
	}
	if err := s.end(t); err != nil {
		t.Error(err)
	}
	if got := strings.Count(s.out.String(), "stopped gracefully"); got != 3 {
		t.Errorf("%d of 3 members stopped gracefully:\n%s", got, s.out)
	}
	if strings.Contains(s.out.String(), "became inactive") {
		t.Errorf("members log warnings about each other while all are stopping:\n%s", s.out)
	}
	if err := o.CheckPorts(); err != nil {
		t.Errorf("after the end: %v", err)
	}
}

func TestCommands(t *testing.T) {
	o := testOptions(t, 3)
	s := startSession(t, o)
	s.out.await(t, bannerStart)
	for _, step := range []struct {
		typed string
		want  []string
	}{
		{"", nil},
		{"kill 2", []string{"m2 was killed. Type 2 to start it again."}},
		{"kill 2", []string{"m2 is already stopped"}},
		{"status", []string{"m1      serving", "m2      exited   -"}},
		{"2", []string{"m2 serves clients on"}},
		{"2", []string{"m2 is already running"}},
		{"pause m3", []string{"m3 is paused. Type resume 3"}},
		{"pause 3", []string{"m3 is paused; resume it first"}},
		{"status", []string{"m3      paused"}},
		{"resume 3", []string{"m3 continues"}},
		{"resume 3", []string{"m3 is not paused"}},
		{"cut 2", []string{"m2 is cut off from the others. Type join 2"}},
		{"cut 2", []string{"m2 is already cut off"}},
		{"join 2", []string{"m2 is connected to the others again"}},
		{"cut 1 3", []string{"m1 is cut off", "m3 is cut off"}},
		{"heal", []string{"the network has no faults"}},
		{"advance 2h", []string{"would sleep for more than 1m0s"}},
		{"fill-disk 1", []string{"fill-disk is not possible with processes"}},
		{"fail hang", []string{"get endpoints with the command client"}},
		{"Restart  2 M3", []string{"starting m2", "starting m3"}},
		{"STATUS", []string{"m1      serving", "m2      serving"}},
		{"restart", []string{"restart needs an argument; usage: restart MEMBER"}},
		{"kill 2 7", []string{"there is no member 7; the members are m1, m2, m3"}},
		{"statsu", []string{`there is no command "statsu"; did you mean status?`}},
		{"kil 2", []string{"did you mean kill?"}},
		{"stop 1", []string{"m1 │ stopped gracefully", "m1 has stopped."}},
		{"help", []string{"pause MEMBER"}},
		{"help kill", []string{"End a member at once"}},
		{"kill 7", []string{`there is no member 7; the members are m1, m2, m3`}},
		{"dance 1", []string{`there is no command "dance"`}},
		{"restart 3", []string{"m3 │ stopped gracefully", "m3 serves clients on"}},
		{"rm -rf /", []string{`there is no command "rm"`}},
	} {
		s.out.skip()
		s.commands <- step.typed
		s.out.await(t, step.want...)
		if strings.HasPrefix(step.typed, "Restart") { // in any order
			s.out.await(t, "m2 serves clients on")
			s.out.await(t, "m3 serves clients on")
		}
	}
	if first, again := len(startsOf(t, o, 1)), len(startsOf(t, o, 2)); first != 1 || again != 3 {
		t.Errorf("m1 was started %d times and m2 %d times, want 1 and 3", first, again)
	}
	// A paused member also stops gracefully when all members are stopped.
	s.commands <- "pause 3"
	s.commands <- "quit"
	<-s.done
	if s.err != nil || !strings.Contains(s.out.String(), "m3 │ stopped gracefully") {
		t.Errorf("%v\n%s", s.err, s.out)
	}
}

func TestMemberThatDiesIsReported(t *testing.T) {
	o := testOptions(t, 2)
	s := startSession(t, o)
	s.out.await(t, bannerStart)
	pid, err := strconv.Atoi(startsOf(t, o, 1)[0])
	if err != nil {
		t.Fatal(err)
	}
	member, err := os.FindProcess(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := member.Kill(); err != nil {
		t.Fatal(err)
	}
	s.out.await(t, "m1 exited on its own", "Type 1 to start it again.")
}

func TestAllFail(t *testing.T) {
	o := testOptions(t, 2)
	first := startSession(t, o)
	first.out.await(t, bannerStart)
	if err := first.end(t); err != nil {
		t.Fatal(err)
	}
	for _, spec := range o.Specs() {
		if err := os.MkdirAll(filepath.Join(spec.DataDir, "broken"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s := startSession(t, o)
	<-s.done
	if !errors.Is(s.err, localcluster.ErrNoneServed) || strings.Count(s.out.String(), "cannot go on") != 2 {
		t.Errorf("%v\n%s", s.err, s.out)
	}
}

// TestFailedStartNamesReason checks that a program that starts a member learns why the member has exited.
func TestFailedStartNamesReason(t *testing.T) {
	t.Setenv("LOCAL_TEST_PART", "member")
	dir, program := t.TempDir(), filepath.Join(t.TempDir(), "program")
	if err := os.Symlink(os.Args[0], program); err != nil {
		t.Fatal(err)
	}
	c, err := Lead(t.Context(), Settings{Founders: 2, DataDir: dir, Program: program})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(t.Context(), verbs.Command{Verb: "kill", Member: 2}); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "m2", "broken"), 0o700); err != nil {
		t.Fatal(err)
	}
	if said, err := c.Do(t.Context(), verbs.Command{Verb: "start", Member: 2}); err == nil || err.Error() != "m2 has exited: cannot go on" {
		t.Errorf("%q, %v", said, err)
	}
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	if said, err := c.Do(t.Context(), verbs.Command{Verb: "start", Member: 2}); err == nil || !strings.Contains(err.Error(), program) {
		t.Errorf("without a program: %q, %v", said, err)
	}
}

// program starts upkeep local as a separate process, with or without a terminal. It returns the command, its output,
// and a writer for its input.
func program(t *testing.T, terminal bool, args ...string) (*exec.Cmd, *transcript, io.Writer) {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), "LOCAL_TEST_PART=local", "UPKEEP_HISTORY=")
	out := newTranscript()
	if !terminal {
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stdout, cmd.Stderr = out, out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd, out, in
	}
	screen, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 50, Cols: 200})
	if err != nil {
		t.Fatal(err)
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(out, screen) // returns an error when the program ends
	}()
	t.Cleanup(func() { screen.Close(); <-copied })
	return cmd, out, screen
}

func programArgs(o *options, more ...string) []string {
	return append([]string{"--members", fmt.Sprint(o.Members), "--base-port", fmt.Sprint(o.BasePort), "--data-dir", o.Dir}, more...)
}

func TestProgramOnTerminal(t *testing.T) {
	o := testOptions(t, 3)
	cmd, out, keys := program(t, true, programArgs(o, "--logs")...)
	endpoints := o.Spec(1).ClientAddress() + "," + o.Spec(2).ClientAddress()
	out.await(t, "A cluster of 3 on this machine", endpoints, "Ctrl-C stops all", "upkeep> ")
	fmt.Fprint(keys, "help connect\r")
	out.await(t, "export ETCDCTL_ENDPOINTS="+endpoints, "snapshot save")
	if !strings.Contains(out.String(), "\x1b[36mm1 │\x1b[0m") {
		t.Errorf("no colours on a terminal:\n%s", out)
	}
	fmt.Fprint(keys, "kill 1\r")
	out.await(t, "m1 was killed")
	fmt.Fprint(keys, "1\r")
	out.await(t, "m1 was killed", "serves clients on "+o.Specs()[0].ClientURL())
	out.await(t, "starting m1", "upkeep> ")
	fmt.Fprint(keys, "\x04") // Ctrl-D
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	out.await(t, "stopping 3 member(s)")
}

// TestProgramRunsAgain checks that commands can come from a pipe, that a second run continues with the same data, and
// that --fresh starts over.
func TestProgramRunsAgain(t *testing.T) {
	o := testOptions(t, 2)
	once := func(args []string) string {
		cmd, out, keys := program(t, false, args...)
		out.await(t, "A cluster of 2")
		fmt.Fprintln(keys, "quit")
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return out.String()
	}
	once(programArgs(o))
	if again := once([]string{"--data-dir", o.Dir}); !strings.Contains(again, "continuing with the data") {
		t.Errorf("second run:\n%s", again)
	}
	if n := len(startsOf(t, o, 2)); n != 2 {
		t.Errorf("data of %d runs, want 2", n)
	}
	if fresh := once(programArgs(o, "--fresh")); strings.Contains(fresh, "continuing") {
		t.Errorf("fresh run:\n%s", fresh)
	}
	if n := len(startsOf(t, o, 2)); n != 1 {
		t.Errorf("data of %d runs after --fresh, want 1", n)
	}
}

// TestProgramWithoutInput checks that the cluster runs until a signal if its input is closed.
func TestProgramWithoutInput(t *testing.T) {
	o := testOptions(t, 1)
	cmd, out, keys := program(t, false, programArgs(o)...)
	keys.(io.Closer).Close()
	out.await(t, "A cluster of 1")
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), "stopped gracefully") {
		t.Errorf("%v\n%s", err, out)
	}
}
