//go:build linux

package linearizability

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/links"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestProcesses runs clusters of three real processes and injects faults that the seed determines. The first member has
// a small disk of its own, which the test sometimes fills. The disks of all members are sometimes slow.
func TestProcesses(t *testing.T) {
	workWithSeeds(t, upkeeps)
}

// workWithSeeds tests one cluster after another, each with the next seed.
func workWithSeeds(t *testing.T, programs func(*testing.T, uint64) []program) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	first, given := longrun.Seed(t)
	total := longrun.Length(t, 0)
	end := time.Now().Add(total)
	for seed := first; seed == first || (!given && time.Now().Before(end) && !t.Failed()); seed++ {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			startProcesses(t, seed, programs(t, seed)).work(seed, min(total, 20*time.Second))
		})
	}
}

// program is the program that a member runs.
type program struct {
	proc.Command
	etcd bool
}

// shortLog returns flags that make the leader keep only a few entries for members that lag, so that state transfers are
// frequent. Progress notifications are frequent, too.
func shortLog() []string {
	return []string{"--snapshot-catchup-entries=100", "--watch-progress-notify-interval=300ms"}
}

// upkeeps returns three members of Upkeep.
func upkeeps(t *testing.T, seed uint64) []program {
	ours := program{Command: proc.Command{Program: proc.Build(t, "upkeep"), Flags: append(shortLog(), "--auto-recover-nospace")}}
	if seed%2 == 1 {
		ours.Flags = append(ours.Flags, "--upkeep-keep-log-bytes=-1") // members that lag get a state transfer instead of entries from the log files
	}
	return []program{ours, ours, ours}
}

// fewestSteps is the number of steps in a test that is not a long one.
const fewestSteps = 3

// work injects faults for the given time while a load runs, but at least for fewestSteps. Then it checks the history.
func (n *processes) work(seed uint64, length time.Duration) {
	t := n.t
	var endpoints []linearizability.Endpoint
	for i, m := range n.members {
		endpoints = append(endpoints, linearizability.Endpoint{Name: m.Name, URL: m.ClientURL, LateHeaders: n.programs[i].etcd})
	}
	n.rec = linearizability.NewRecorder(seed)
	load := linearizability.Load{
		Clients: 9, Keys: 8, Timeout: 2 * time.Second, Pause: 15 * time.Millisecond, Tasters: 3, LeaseTTL: 1,
	}
	if !n.isMixed() {
		load.Lockers = 3
	}
	run, err := linearizability.StartLoad(n.rec, seed, endpoints, load)
	if err != nil {
		t.Fatal(err)
	}
	n.run = run
	for steps, end := 0, time.Now().Add(length); steps < fewestSteps || time.Now().Before(end); steps++ {
		n.step()
	}
	n.network.Heal()
	for _, m := range n.members {
		m.WaitReady()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	if n.wasFull && slices.ContainsFunc(n.programs, func(p program) bool { return p.etcd }) {
		defer n.keepDisarming()()
	}
	h, err := run.Finish(ctx)
	report := linearizability.Check(h)
	t.Logf("seed %d: %v, %d faults: %v", seed, h.Took.Round(time.Millisecond), len(h.Faults), report)
	if err != nil {
		t.Error(err)
		linearizability.Keep(t, h, report)
		return
	}
	linearizability.Require(t, h, report)
}

// processes is a cluster of processes that injects faults into itself. Each step injects one fault, runs some
// maintenance meanwhile, and heals the fault.
type processes struct {
	t        *testing.T
	programs []program // programs of the first three members; a member that joins later runs one of them
	flags    []string
	network  *links.Network
	members  []*proc.Member
	// pids contains the process ID of each member, or 0 while the member is not running. The simulated network uses it
	// to recognize the member's connections.
	pids   []*atomic.Int64
	random *rand.Rand
	rec    *linearizability.Recorder
	run    *linearizability.Run
	gates  []*proc.SyncGate
	disk   *smallDisk // disk of the first member
	added  int
	// wasFull is set once a step has filled the disk.
	wasFull bool
}

func startProcesses(t *testing.T, seed uint64, programs []program) *processes {
	n := &processes{
		t: t, programs: programs, network: links.New(), random: rand.New(rand.NewPCG(seed, 77)),
		flags: []string{"--snapshot-count=300", "--heartbeat-interval=50", "--election-timeout=500"},
	}
	t.Cleanup(n.network.Close)
	n.disk = newSmallDisk(t)
	if n.disk.err != nil {
		t.Logf("no disk will be full, because no file system can be mounted: %v", n.disk.err)
	}
	dirs := []string{n.disk.dir, t.TempDir(), t.TempDir()}
	var initial []string
	for i, dir := range dirs {
		m := n.prepare(programs[i], dir, fmt.Sprintf("m%d", i))
		initial = append(initial, m.Name+"="+m.PeerURL)
	}
	n.flags = append(n.flags, "--initial-cluster="+strings.Join(initial, ","))
	// The flags of each founding member contain the addresses of all founding members. The loop above has selected
	// these addresses, so the members can now get their final flags.
	for i, m := range n.members {
		n.members[i] = n.describe(programs[i], m)
		n.gates = append(n.gates, n.members[i].GateSyncs())
		n.launch(i)
	}
	for _, m := range n.members {
		m.WaitReady()
	}
	return n
}

// prepare adds a member to n.members, and connects it to the simulated network. The method describe adds the remaining
// flags later.
func (n *processes) prepare(p program, dir, name string) *proc.Member {
	n.t.Helper()
	pid := &atomic.Int64{}
	target := fmt.Sprintf("127.0.0.1:%d", ports.Free(n.t, 1)[0])
	address, err := n.network.Join(name, target, func() int { return int(pid.Load()) })
	if err != nil {
		n.t.Fatal(err)
	}
	m := proc.Prepare(n.t, p.Program, name, dir+"/"+name, "http://"+address, "--listen-peer-urls=http://"+target)
	n.members, n.pids = append(n.members, m), append(n.pids, pid)
	return m
}

// describe adds the remaining flags to a prepared member. These flags contain the addresses of all founding members, so
// all founding members must be prepared first.
func (n *processes) describe(p program, m *proc.Member, flags ...string) *proc.Member {
	args := m.Arguments()
	listen := args[len(args)-1] // --listen-peer-urls
	return proc.Prepare(n.t, p.Program, m.Name, m.DataDir, m.PeerURL, slices.Concat(n.flags, p.Flags, flags, []string{listen})...)
}

func (n *processes) launch(i int) {
	n.members[i].Launch()
	n.pids[i].Store(int64(n.members[i].Pid()))
}

func (n *processes) kill(i int) {
	n.pids[i].Store(0)
	n.members[i].Kill()
}

func (n *processes) wait(most time.Duration) {
	time.Sleep(time.Duration(n.random.Int64N(int64(most)))) // the moment of a fault must be random, so this is not a wait for a condition
}

func (n *processes) step() {
	n.wait(300 * time.Millisecond)
	if n.random.IntN(8) == 0 {
		n.replaceMember()
		return
	}
	if n.isMixed() {
		n.lead(n.members[n.random.IntN(3)])
	}
	heal := n.fault()
	for range n.random.IntN(4) {
		n.wait(400 * time.Millisecond)
		n.maintain()
	}
	n.wait(2 * time.Second)
	heal()
	n.rec.Fault("healed")
}

// fault injects a random fault and returns the function that heals it.
func (n *processes) fault() (heal func()) {
	p := n.random.Perm(3)
	one, two, three := n.members[p[0]].Name, n.members[p[1]].Name, n.members[p[2]].Name
	switch n.random.IntN(12) {
	case 0, 1:
		n.rec.Fault("%s is killed", one)
		n.kill(p[0])
		return func() { n.launch(p[0]) }
	case 2:
		n.rec.Fault("all members are killed")
		for _, i := range p {
			n.kill(i)
		}
		for _, i := range p {
			n.launch(i)
		}
		return func() {}
	case 3:
		n.rec.Fault("%s is paused", one)
		pid := n.members[p[0]].Pid()
		_ = syscall.Kill(pid, syscall.SIGSTOP)
		return func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
	case 4:
		n.rec.Fault("%s stutters", one)
		return n.slowDown(n.members[p[0]].Pid())
	case 5:
		n.rec.Fault("%s is cut off from the others", one)
		n.network.Partition(one, two, three)
		return n.network.Heal
	case 6:
		n.rec.Fault("%s and %s cannot reach each other, %s reaches both", one, two, three)
		n.network.Partition(one, two)
		return n.network.Heal
	case 7:
		n.rec.Fault("messages from %s to the others are lost", one)
		n.network.Drop(one, two)
		n.network.Drop(one, three)
		return n.network.Heal
	case 8:
		return n.slowDisk(p[0])
	case 9, 10:
		if n.disk.err != nil {
			return n.slowDisk(p[0])
		}
		return n.diskFull()
	default:
		n.rec.Fault("the links of %s are slow", one)
		n.network.Slow(one, two, 100*time.Millisecond)
		n.network.Slow(one, three, 100*time.Millisecond)
		return n.network.Heal
	}
}

// slowDown lets a process run only a tenth of the time, as on a machine or disk that is too slow.
func (n *processes) slowDown(pid int) (heal func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			_ = syscall.Kill(pid, syscall.SIGSTOP)
			time.Sleep(90 * time.Millisecond)
			_ = syscall.Kill(pid, syscall.SIGCONT)
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	return func() { close(done); <-ended }
}

// maintain runs a random maintenance operation on a random member. It may fail because of a fault. The test only checks
// its effect on clients.
func (n *processes) maintain() {
	i := n.random.IntN(3)
	member := n.members[i]
	client := member.Client()
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	what, err := "", error(nil)
	switch n.random.IntN(5) {
	case 0, 1:
		rev := n.run.Collected() - n.random.Int64N(50)
		if rev < 2 {
			return
		}
		what = fmt.Sprintf("compact at %d", rev)
		n.run.Compact(i, rev)
	case 2:
		what = "defragment"
		_, err = client.Defragment(ctx, member.ClientURL)
	case 3:
		what = "snapshot"
		err = drain(client.Snapshot(ctx))
	default:
		to := n.members[n.random.IntN(3)]
		what = "move leadership to " + to.Name
		err = n.moveLead(ctx, client, member, to)
	}
	n.rec.Fault("%s on %s: %v", what, member.Name, err)
}

// moveLead asks a member, which may or may not be the leader, to transfer leadership to target.
func (n *processes) moveLead(ctx context.Context, client *clientv3.Client, member, target *proc.Member) error {
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range list.Members {
		if m.Name == target.Name {
			_, err = client.MoveLeader(ctx, m.ID)
			return err
		}
	}
	return fmt.Errorf("%s is not in the member list of %s", target.Name, member.Name)
}

func (n *processes) isMixed() bool {
	return slices.ContainsFunc(n.programs, func(p program) bool { return p.etcd })
}

// lead transfers leadership to a member, so that faults hit leaders of both kinds in mixed clusters.
func (n *processes) lead(to *proc.Member) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var err error
	for _, m := range n.members {
		client := m.Client()
		err = n.moveLead(ctx, client, m, to)
		client.Close()
		if err == nil {
			break
		}
	}
	n.rec.Fault("move leadership to %s: %v", to.Name, err)
}

// replaceMember adds a fourth member as a learner, promotes it, keeps it in the cluster for a moment, and removes it.
func (n *processes) replaceMember() {
	client := n.members[n.random.IntN(3)].Client()
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	n.added++
	name, runs := fmt.Sprintf("extra%d", n.added), n.programs[n.random.IntN(len(n.programs))]
	m := n.prepare(runs, n.t.TempDir(), name)
	last := len(n.members) - 1
	// Clients use only the first three members, so the new one must not stay.
	defer func() {
		n.kill(last)
		n.members, n.pids = n.members[:last], n.pids[:last]
	}()
	added, err := client.MemberAddAsLearner(ctx, []string{m.PeerURL})
	if err != nil {
		n.rec.Fault("%s could not be added: %v", name, err)
		n.removeExtras(client)
		return
	}
	initial := fmt.Sprintf("--initial-cluster=%s,%s=%s", strings.TrimPrefix(n.flags[len(n.flags)-1], "--initial-cluster="), name, m.PeerURL)
	n.members[last] = n.describe(runs, m, initial, "--initial-cluster-state=existing")
	n.launch(last)
	n.rec.Fault("%s is added as a learner", name)
	for err = ctx.Err(); ctx.Err() == nil; {
		if _, err = client.MemberPromote(ctx, added.Member.ID); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond) // delay between two attempts
	}
	n.rec.Fault("%s is promoted: %v", name, err)
	if err == nil {
		n.wait(time.Second)
		if n.random.IntN(2) == 0 {
			n.rec.Fault("%s is killed", name)
			n.kill(last)
		}
	}
	n.removeExtras(client)
}

// removeExtras removes all members but the first three. It retries, because the first three may just be starting, and a
// removal is refused until they have been connected for a while.
func (n *processes) removeExtras(client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		list, err := client.MemberList(ctx)
		if err == nil && len(list.Members) == 3 {
			n.rec.Fault("the cluster has three members again")
			return
		}
		if err == nil {
			for _, m := range list.Members {
				if !strings.HasPrefix(m.Name, "m") {
					_, err = client.MemberRemove(ctx, m.ID)
				}
			}
		}
		if err != nil {
			time.Sleep(100 * time.Millisecond) // delay between two attempts
		}
	}
	n.t.Errorf("the fourth member could not be removed")
}

// drain reads a snapshot to its end.
func drain(r io.ReadCloser, err error) error {
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return errors.Join(err, r.Close())
}
