package ctl

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

func TestLockAndElect(t *testing.T) {
	t.Parallel()
	// Keys contain the session's lease ID, and revisions depend on timing, so both are masked.
	held := func(args, until string) step {
		return step{args: args, until: until, queue: true}
	}
	script := slices.Concat(
		lines(`lock`, `lock l -w json -- true`, `lock l echo hi`, `lock l -- sh -c 'exit 7'`, `lock l /nonexistent`, `lock l false`, `lock l --ttl=-1 true`,
			`lock l --ttl=0 true`, `lock l4 -w bogus`, `lock l4 -w table`, `lock l5 -w table echo x`, `lo l sh -- -c 'exit 3'`,
			`elect`, `elect a b c`, `elect -l`, `elect e4 p -w table`, `elect e5`, `elect -l e p`, `elect e p -w bogus`),
		[]step{
			{args: `lock l cat`, stdin: "input"}, {args: `lock l -- sh -c 'echo $ETCD_LOCK_KEY $ETCD_LOCK_REV'`, queue: true},
			held(`lock m1`, "\n\n"), held(`lock m2 -w json`, "\n"), held(`lock m3 -w fields`, "\"Count\" : 1\n"), held(`lock m4 --hex`, "\n\n"),
			held(`elect n1 p`, "p\n"), held(`elect n2 p -w json`, "\n"), held(`elect n3 p -w fields`, "\"Count\" : 1\n"), held(`elect n4 p --hex`, "\\x70\n"),
			held(`elect -l n1`, "p\n"), held(`elect -l n2 -w json`, "\n"),
			{args: `lock l true`, env: []string{"ETCDCTL_COMMAND_TIMEOUT=1ms"}},
		},
		usages(`lock l sh -c 'exit 7'`, `lock l --ttl=x`, `elect --foo`),
	)
	compareHistories(t, script)
}

// TestHeldUntilSignal checks that a signal releases a lock or a leadership for the next caller.
func TestHeldUntilSignal(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	at := freeAddresses(t, 1)
	startEtcd(t, at)
	for _, args := range [][]string{{"lock", "l"}, {"elect", "l", "p"}} {
		for range 2 {
			holder, stderr := startTool(t, upkeepctl, at, args...)
			holder.Await("\n")
			if code := holder.Stop(); code != 0 {
				t.Errorf("%v: exit code %d, %s", args, code, stderr)
			}
		}
	}
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+at.endpoints())
	if r := s.run(step{args: `get '' --prefix`}); r.stdout != "" {
		t.Errorf("keys that were not released: %s", r)
	}
}

// TestSignalBeforeAnAnswer checks that a command that has not been granted a lease yet ends at once after a signal.
func TestSignalBeforeAnAnswer(t *testing.T) {
	t.Parallel()
	asked := make(chan struct{})
	silent := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		asked <- struct{}{}
		<-stream.Context().Done()
		return nil
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = silent.Serve(listener) }()
	defer silent.Stop()
	for _, args := range [][]string{{"lock", "l"}, {"elect", "l", "p"}} {
		p, _ := startTool(t, upkeepctl, addresses{client: []string{listener.Addr().String()}}, args...)
		<-asked
		p.Stop()
		if p.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
			t.Errorf("%v: %v", args, p.Cmd.ProcessState)
		}
	}
}

// TestQueue checks that both tools wait in the same queue. While one tool holds the lock or is the leader, the other
// tool must wait until the first one ends.
func TestQueue(t *testing.T) {
	t.Parallel()
	for _, start := range []starter{startEtcd, startUpkeep} {
		at := freeAddresses(t, 1)
		stop := start(t, at)
		s := newSession(t, proc.Peer(t, "etcdctl"), "ETCDCTL_ENDPOINTS="+at.endpoints())
		for _, programs := range [][2]string{{s.program, upkeepctl}, {upkeepctl, s.program}} {
			inTurn(t, s, at, programs, "lock l", "lock l echo second")
			inTurn(t, s, at, programs, "elect e first", "elect e second")
		}
		stop()
	}
}

// inTurn runs two commands that wait in the same queue. The second command prints "second" when it is its turn, which
// must not happen before the first one has ended.
func inTurn(t *testing.T, s *session, at addresses, programs [2]string, first, second string) {
	t.Helper()
	holder, _ := startTool(t, programs[0], at, strings.Fields(first)...)
	holder.Await("\n")
	waiter, _ := startTool(t, programs[1], at, strings.Fields(second)...)
	queue := strings.Fields(first)[1] + "/"
	wait.Until(t, "the key of "+second+" in the queue", func() bool {
		return strings.Count(s.run(step{args: `get ` + queue + ` --prefix --keys-only`}).stdout, queue) >= 2
	})
	if strings.Contains(waiter.Output(), "second\n") {
		t.Errorf("%s of %s did not wait for %s", second, programs[1], programs[0])
	}
	holder.Stop()
	waiter.Await("second\n")
	waiter.Stop()
}

// startTool starts a tool in the background.
func startTool(t *testing.T, program string, at addresses, args ...string) (p *proc.Process, stderr *proc.Buffer) {
	t.Helper()
	cmd, stderr := exec.Command(program, args...), &proc.Buffer{}
	cmd.Env = append(cmd.Environ(), "ETCDCTL_ENDPOINTS="+at.endpoints())
	cmd.Stderr = stderr
	return proc.Spawn(t, cmd), stderr
}

func TestDowngrade(t *testing.T) {
	t.Parallel()
	compareHistories(t, slices.Concat(
		lines(`downgrade validate`, `downgrade validate 3.6 x`, `downgrade validate 3.5`, `downgrade validate bogus`, `downgrade validate ''`,
			`downgrade enable`, `downgrade enable 3.5`, `downgrade enable 3.6 3.6`, `down validate 3.6`),
		formats(`downgrade validate 3.6`, `downgrade cancel`),
		lines(`downgrade enable 3.6`),
		// etcd's version changes after some seconds, Upkeep's at once.
		[]step{{args: `downgrade cancel`, versions: true}},
	))
}

func TestCheckLoad(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	compareHistories(t, lines(`check perf --load=bogus`, `check datascale --load=bogus -w json`, `put /etcdctl-check-perf/a 1`, `check perf`,
		`put /etcdctl-check-datascale/a 1`, `check datascale`, `put mine 1`, `check datascale --prefix mine`, `check perf --prefix mine -w bogus`,
		`del /etcdctl-check-datascale/a`, `check datascale --load s --auto-compact --auto-defrag --command-timeout 30s`,
		`get /etcdctl-check-datascale/ --prefix --keys-only`))
}
