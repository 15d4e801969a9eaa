// Package proc runs members as real processes on loopback ports, for tests that kill them. The program may be Upkeep or
// etcd, which accept the same flags. The package also runs the other programs that these tests need.
//
// # Tests that pass on a busy machine
//
//   - Wait for conditions with tests/support/wait. A timeout only ends a test that has failed, so give it a minute or
//     more.
//   - Kill a process at a certain step with WatchChanges, not after a sleep.
//   - A fast machine gets far within 100 ms. If a test needs data in the database file, or purged WAL files, wait for
//     it.
//   - Wait until a watch has started before you write. A member's output includes its earlier starts, so wait for a
//     message that is new.
//   - Clusters of this package have an election timeout of 5 s, so that a pause does not change the leader. Pass
//     [Steady] to `upkeep local`, too.
//   - Reserve ports with tests/support/ports, and copy data directories with tests/support/memberfiles.
package proc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// patience is the timeout for a member to start or stop.
const patience = 60 * time.Second

// tailBytes limits the output that is kept for each member.
const tailBytes = 64 << 10

// Root returns the root directory of the module.
func Root(t testing.TB) string {
	t.Helper()
	dir, err := root()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "LICENSE")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not inside the module")
}

// Peer returns the path of an etcd program that `make peer` has built. It skips the test if the program is missing.
// With `go test -short`, it skips the test in any case, because `make test` does not build etcd.
func Peer(t testing.TB, name string) string {
	t.Helper()
	if testing.Short() && strings.HasPrefix(name, "etcd") {
		t.Skipf("needs %s; run it without -short", name)
	}
	path := filepath.Join(Root(t), "bin", "peer", name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("%s is missing: run `make peer`", path)
	}
	return path
}

// Cluster is a set of member processes.
type Cluster struct {
	Members []*Member
	t       testing.TB
}

// Member is one member process.
type Member struct {
	Name      string
	ClientURL string
	PeerURL   string
	DataDir   string

	t       testing.TB
	program string
	args    []string
	environ []string            // in addition to the test's own environment
	process *subprocess.Process // the last one that was started, or nil
	output  *Buffer
	// complaints contains one element for each process of this member.
	complaints []*complaints
	gate       *gate // nil unless system calls are intercepted
}

// Steady returns flags that keep the leader in place even on a slow and busy machine. With these flags, an election takes
// several seconds. They are the default in a cluster that starts with several members. A member that joins later needs them, too.
func Steady() []string { return []string{"--heartbeat-interval=100", "--election-timeout=5000"} }

// Start runs a cluster of n members with the given program and waits until each of them serves clients. The flags apply
// to all members.
func Start(t testing.TB, program string, n int, flags ...string) *Cluster {
	t.Helper()
	return StartEach(t, slices.Repeat([]Command{{Program: program}}, n), flags...)
}

// Command is the program of a member, with its flags.
type Command struct {
	Program string
	// Flags are only for this member. They override the flags for all members.
	Flags []string
}

// StartEach runs a cluster with a separate command for each member, and waits until each of them serves clients. The
// flags apply to all members.
func StartEach(t testing.TB, commands []Command, flags ...string) *Cluster {
	t.Helper()
	c := PrepareCluster(t, "", PeerURLs(t, "http", len(commands)), flags...)
	for i, m := range c.Members {
		m.program = commands[i].Program
		m.Append(commands[i].Flags...)
	}
	c.Restart()
	return c
}

// Single runs one member on an existing data directory and waits until it serves clients. The directory must have been
// created for a member m0 with the given peer URL.
func Single(t testing.TB, program, dataDir, peerURL string, flags ...string) *Member {
	t.Helper()
	m := Prepare(t, program, "m0", dataDir, peerURL, flags...)
	m.Restart()
	return m
}

// Prepare returns a member without starting it. The process of the member ends with the test. The given flags override
// the default ones. For example, the default --initial-cluster contains only this member.
func Prepare(t testing.TB, program, name, dataDir, peerURL string, flags ...string) *Member {
	t.Helper()
	m := &Member{
		t: t, program: program, Name: name, DataDir: dataDir, PeerURL: peerURL,
		ClientURL: fmt.Sprintf("http://127.0.0.1:%d", ports.Free(t, 1)[0]), output: &Buffer{limit: tailBytes},
	}
	m.args = append(m.arguments(name+"="+peerURL), flags...)
	t.Cleanup(func() {
		m.Kill()
		if t.Failed() {
			t.Logf("--- %s ---\n%s", m.Name, m.Output())
		}
	})
	return m
}

// Together returns a Cluster of prepared members, so that the methods of Cluster can be used.
func Together(t testing.TB, members ...*Member) *Cluster { return &Cluster{Members: members, t: t} }

// Arguments returns the command line arguments of the member. The caller may append to the slice.
func (m *Member) Arguments() []string { return slices.Clip(m.args) }

// Append adds flags for the next start. They override earlier ones.
func (m *Member) Append(flags ...string) { m.args = append(slices.Clip(m.args), flags...) }

// Drop removes a flag for the next start.
func (m *Member) Drop(flag string) {
	m.args = slices.DeleteFunc(slices.Clone(m.args), func(arg string) bool { return arg == flag })
}

// Only is like Append, but drops all previous flags.
func (m *Member) Only(flags ...string) { m.args = flags }

// Setenv sets an environment variable for the next start.
func (m *Member) Setenv(name, value string) { m.environ = append(m.environ, name+"="+value) }

func (m *Member) arguments(initialCluster string) []string {
	return []string{
		"--name", m.Name, "--data-dir", m.DataDir,
		"--listen-client-urls", m.ClientURL, "--advertise-client-urls", m.ClientURL,
		"--listen-peer-urls", m.PeerURL, "--initial-advertise-peer-urls", m.PeerURL,
		"--initial-cluster", initialCluster, "--initial-cluster-token", "upkeep-test",
	}
}

// Endpoints returns the client URLs of all members, separated by commas.
func (c *Cluster) Endpoints() string {
	var urls []string
	for _, m := range c.Members {
		urls = append(urls, m.ClientURL)
	}
	return strings.Join(urls, ",")
}

// Client returns a client of all members. It is closed when the test ends.
func (c *Cluster) Client() *clientv3.Client {
	c.t.Helper()
	return newClient(c.t, strings.Split(c.Endpoints(), ","))
}

// Client returns a new client of this member only. It is closed when the test ends. Close it earlier if the test needs many: each
// one tries to connect five times per second while the member is down.
func (m *Member) Client() *clientv3.Client {
	m.t.Helper()
	return newClient(m.t, []string{m.ClientURL})
}

func newClient(t testing.TB, endpoints []string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientConfig(endpoints))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// clientConfig makes clients retry quickly while a member starts. By default, gRPC would wait for a second.
func clientConfig(endpoints []string) clientv3.Config {
	pauses := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond},
		MinConnectTimeout: patience,
	}
	return clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(), DialTimeout: patience,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(pauses)},
	}
}

// Replace sets the program and the data directory for the next start.
func (m *Member) Replace(program, dataDir string) {
	m.program = program
	i := slices.Index(m.args, "--data-dir")
	m.DataDir, m.args[i+1] = dataDir, dataDir
}

// Launch starts the process and returns at once.
func (m *Member) Launch() {
	m.t.Helper()
	cmd := exec.Command(m.program, m.args...)
	m.complaints = append(m.complaints, &complaints{program: m.program})
	output := io.MultiWriter(m.output, m.complaints[len(m.complaints)-1])
	cmd.Stdout, cmd.Stderr = output, output
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "UPKEEP_") || strings.HasPrefix(v, "ETCD_")
	})
	cmd.Env = append(cmd.Env, m.environ...)
	start := subprocess.Start
	if m.gate != nil {
		start = m.gate.start
	}
	process, err := start(cmd)
	if err != nil {
		m.t.Fatal(err)
	}
	m.process = process
}

// WaitReady waits until the member answers a linearizable read. With authentication enabled, a refusal is enough.
func (m *Member) WaitReady() {
	m.t.Helper()
	if !m.ReadyOrEnded() {
		m.t.Fatalf("%s has ended before it became ready\n%s", m.Name, m.output.String())
	}
}

// ReadyOrEnded waits like WaitReady, or until the process has ended. It reports whether the member is ready.
func (m *Member) ReadyOrEnded() (ready bool) {
	m.t.Helper()
	client, err := clientv3.New(clientConfig([]string{m.ClientURL}))
	if err != nil {
		m.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	exited := m.Exited()
	go func() {
		select {
		case <-exited:
			cancel()
		case <-ctx.Done():
		}
	}()
	for {
		once, done := context.WithTimeout(ctx, 2*time.Second)
		_, err := client.Get(once, "ready?")
		done()
		if err == nil || errors.Is(err, rpctypes.ErrUserEmpty) {
			return true
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return false
		}
		if ctx.Err() != nil {
			m.t.Fatalf("%s did not become ready: %v\n%s", m.Name, err, m.output.String())
		}
	}
}

// Pid returns the process ID of the running member.
func (m *Member) Pid() int { return m.process.PID() }

// Kill ends the process with SIGKILL and waits for its end. It does nothing if the process has already ended.
func (m *Member) Kill() { m.end("SIGKILL", (*subprocess.Process).Kill) }

// Stop ends the process with SIGTERM and waits for its end.
func (m *Member) Stop() { m.end("SIGTERM", (*subprocess.Process).Terminate) }

func (m *Member) end(signal string, send func(*subprocess.Process) error) {
	m.t.Helper()
	if m.process == nil || routine.Closed(m.Exited()) {
		return
	}
	if err := send(m.process); err != nil {
		m.t.Errorf("%s: %v", m.Name, err)
	}
	select {
	case <-m.Exited():
	case <-time.After(patience):
		_ = m.process.Kill()
		m.t.Errorf("%s did not stop after %s", m.Name, signal)
		m.process.Wait()
	}
}

// Exited returns a channel that is closed when the last started process has ended.
func (m *Member) Exited() <-chan struct{} {
	if m.process == nil {
		return nil
	}
	return m.process.Exited()
}

// WaitExit waits until the process ends on its own, and returns its exit code.
func (m *Member) WaitExit() int {
	m.t.Helper()
	select {
	case <-m.Exited():
		return m.process.ExitCode()
	case <-time.After(patience):
		m.t.Fatalf("%s did not end\n%s", m.Name, m.output.String())
		return 0
	}
}

// Restart starts a stopped or killed member and waits until it serves clients.
func (m *Member) Restart() {
	m.t.Helper()
	m.Launch()
	m.WaitReady()
}

// Output returns the last 64 KiB of the member's output.
func (m *Member) Output() string { return m.output.String() }
