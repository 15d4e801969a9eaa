package maintenance

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/ports"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// maxRealPause is the longest pause that a script may request from real processes.
const maxRealPause = 15 * time.Second

func TestEtcd(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes")
	}
	program := proc.Peer(t, "etcd")
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		t.Parallel()
		run(t, path, &etcdCluster{t: t, program: program, members: map[string]*etcdMember{}})
	})
}

// etcdCluster is a cluster of etcd processes on loopback ports, in real time.
type etcdCluster struct {
	t       *testing.T
	program string
	spec    spec
	members map[string]*etcdMember
	order   []string
	peers   map[string]string // peer URLs by member name, also for members that the script adds later
	dirs    int
}

type etcdMember struct {
	*proc.Member
	running bool
	cached  *clientv3.Client
}

func (e *etcdCluster) name() string { return "etcd" }

func (e *etcdCluster) peerURL(member string) string {
	if e.peers == nil {
		e.peers = map[string]string{}
	}
	if e.peers[member] == "" {
		e.peers[member] = fmt.Sprintf("http://127.0.0.1:%d", ports.Free(e.t, 1)[0])
	}
	return e.peers[member]
}

func (e *etcdCluster) initialCluster() string {
	var all []string
	for _, name := range e.order {
		all = append(all, name+"="+e.peerURL(name))
	}
	return strings.Join(all, ",")
}

// flags returns the flags of one member, except for its addresses.
func (e *etcdCluster) flags(member, state string) []string {
	flags := []string{
		"--initial-cluster", e.initialCluster(), "--initial-cluster-state", state,
		fmt.Sprintf("--quota-backend-bytes=%d", e.spec.quota[member]), "--log-level=error",
		// With this timeout, a busy machine does not cause a leader change. A longer one would also make the shortest
		// lease in the scripts longer.
		"--election-timeout=3000",
	}
	if e.spec.retention > 0 {
		flags = append(flags, "--auto-compaction-mode=periodic", "--auto-compaction-retention="+e.spec.retention.String())
	}
	if h := e.spec.heartbeat; h > 0 {
		flags = append(flags, fmt.Sprintf("--heartbeat-interval=%d", h.Milliseconds()),
			fmt.Sprintf("--election-timeout=%d", 10*h.Milliseconds()))
	}
	return flags
}

func (e *etcdCluster) start(s spec) {
	e.spec = s
	for i := range s.members {
		e.order = append(e.order, fmt.Sprintf("m%d", i))
	}
	dir := e.t.TempDir()
	for _, name := range e.order {
		e.launchOn(name, filepath.Join(dir, name), "new")
	}
	for _, name := range e.order {
		e.members[name].WaitReady()
	}
}

func (e *etcdCluster) launchOn(name, dir, state string) {
	m := &etcdMember{Member: proc.Prepare(e.t, e.program, name, dir, e.peerURL(name), e.flags(name, state)...)}
	m.Launch()
	m.running = true
	e.members[name] = m
}

func (e *etcdCluster) restore(file string, o restoreOptions) error {
	e.dirs++
	dir := filepath.Join(e.t.TempDir(), fmt.Sprint("restored", e.dirs))
	url := fmt.Sprintf("http://127.0.0.1:%d", ports.Free(e.t, 1)[0])
	line := []string{"snapshot", "restore", file, "--name=m0", "--data-dir", dir, "--initial-cluster=m0=" + url,
		"--initial-advertise-peer-urls=" + url}
	if o.toRevision > 0 {
		line = append(line, fmt.Sprintf("--to-revision=%d", o.toRevision))
	}
	if o.bump > 0 {
		line = append(line, fmt.Sprintf("--bump-revision=%d", o.bump))
	}
	if o.markCompacted {
		line = append(line, "--mark-compacted")
	}
	if out, err := exec.Command(proc.Peer(e.t, "etcdutl"), line...).CombinedOutput(); err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		return fmt.Errorf("%s", strings.TrimPrefix(lines[len(lines)-1], "Error: "))
	}
	for _, name := range e.running() {
		e.stop(name)
	}
	e.order, e.peers = []string{"m0"}, map[string]string{"m0": url}
	e.launchOn("m0", dir, "new")
	e.members["m0"].WaitReady()
	return nil
}

func (e *etcdCluster) member(name string) *etcdMember {
	e.t.Helper()
	m := e.members[name]
	if m == nil {
		e.t.Fatalf("unknown member %q", name)
	}
	return m
}

func (e *etcdCluster) client(member string) *clientv3.Client {
	m := e.member(member)
	if m.cached == nil {
		m.cached = m.Client()
	}
	return m.cached
}

func (e *etcdCluster) clientURL(member string) string { return e.member(member).ClientURL }

func (e *etcdCluster) running() []string {
	var names []string
	for _, name := range e.order {
		if m := e.members[name]; m != nil && m.running {
			names = append(names, name)
		}
	}
	return names
}

func (e *etcdCluster) stop(member string) {
	e.member(member).Stop()
	e.member(member).running, e.member(member).cached = false, nil
}

func (e *etcdCluster) kill(member string) {
	e.member(member).Kill()
	e.member(member).running, e.member(member).cached = false, nil
}

func (e *etcdCluster) restart(member string) {
	m := e.member(member)
	if m.running {
		e.stop(member)
	}
	m.Restart()
	m.running = true
}

func (e *etcdCluster) prepare(member string) { e.order = append(e.order, member) }

func (e *etcdCluster) launch(member string) {
	e.launchOn(member, filepath.Join(e.t.TempDir(), member), "existing")
	// A learner answers no linearizable read, so WaitReady would never return. Every member answers Status.
	for start := time.Now(); time.Since(start) < patience; {
		ctx, cancel := (&script{}).context()
		_, err := e.client(member).Status(ctx, e.clientURL(member))
		cancel()
		if err == nil {
			return
		}
	}
	e.t.Fatalf("%s did not become ready:\n%s", member, e.members[member].Output())
}

func (e *etcdCluster) gone(member string) {
	for i, name := range e.order {
		if name == member {
			e.order = append(e.order[:i:i], e.order[i+1:]...)
		}
	}
	if m := e.members[member]; m != nil && m.running {
		m.WaitExit()
		m.running = false
	}
}

func (e *etcdCluster) pass(d time.Duration) error {
	if d > maxRealPause {
		return fmt.Errorf("a pause of %v takes too long in real time: mark the script with upkeep-only", d)
	}
	time.Sleep(d)
	return nil
}
