package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// panic is the run of an operator who stops, forces, restores, copies, adds and starts members in any order, and
// forgets flags, while the power and the network fail. It checks that
//
//   - if several clusters acknowledge writes on these machines, each of them says so;
//   - members do not guess; see guesses_test.go;
//   - the step that a held member names leads back to writes; see holds_test.go;
//   - the steps in the manual then lead to one cluster with all the data of the member that the operator chooses;
//   - every other acknowledged write can be read from a directory that was moved away.
func (r *run) panic(plan replay.Plan) *linearizability.History {
	const steps = 14
	o := newOperator(r, plan.Seed)
	for n := 1; n <= steps; n++ {
		r.seedStep(plan, n)
		if r.beginStep(plan, n) {
			o.act()
		}
	}
	r.journal.endSteps()
	o.expectNoSecret()
	o.keepOldSide()
	o.expectWrites(o.followManual())
	return nil
}

// An operator begins with the machines of the founders, and may get more.
const founders, mostMachines = 3, 5

// operator has the machines of a cluster.
type operator struct {
	*run
	joins    bool
	machines []*cluster.Member
	on       map[*cluster.Member]bool
	survivor *cluster.Member // of the last recovery
	snapshot string
	moved    []string        // the directories that the operator has moved away
	written  map[string]bool // the keys whose writes were acknowledged
	attempts int             // to write
	guesses
}

func newOperator(r *run, seed uint64) *operator {
	o := &operator{run: r, joins: seed/cycle%2 == 1, on: map[*cluster.Member]bool{}, written: map[string]bool{}}
	o.guesses = newGuesses()
	// The machines have several logs, so checkEvent does not apply.
	options := []cluster.Option{cluster.Events(r.journal.observe), cluster.LogSegments(64 << 10)}
	if o.joins {
		options = append(options, cluster.Joined())
	}
	r.pace = pace{heartbeat: swarmHeartbeat}
	r.start(seed, options)
	o.machines, o.snapshot = o.c.Members(), filepath.Join(r.t.TempDir(), "snapshot")
	o.c.Put("saved", "1")
	time.Sleep(time.Second)
	o.c.Leader().Snapshot(o.snapshot)
	for _, m := range o.machines {
		m.Kill()
	}
	for _, m := range o.machines {
		o.start(m, false)
	}
	time.Sleep(5 * time.Second)
	return o
}

func (o *operator) note(m *cluster.Member, what string) { o.run.note("%s %s", m.Name, what) }

func (o *operator) act() {
	switch m := o.machines[o.rng.IntN(len(o.machines))]; o.rng.IntN(20) {
	case 0:
		o.stop(m)
	case 1:
		o.stop(o.machines...)
	case 2:
		o.start(m, false)
	case 3:
		o.startRest()
	case 4, 5:
		o.start(m, true)
	case 6:
		o.cutOff(m, func() { o.start(m, true) })
	case 7:
		m = o.machines[o.rng.IntN(founders)]
		o.moveAway(m)
		o.note(m, "is restored")
		o.restore(m)
		o.start(m, false)
	case 8:
		o.stop(m)
		o.note(m, "is copied, and the copy is forced")
		o.read(filepath.Join(m.DataDir(), "member"))
		o.restart(m)
	case 9:
		if sides := o.sides(); len(sides) > 0 && sides[0][0] != m {
			o.moveAway(m)
			o.add(m, sides[0][0])
		}
	case 10, 11:
		o.recoverWith(m)
	case 12, 13:
		o.cutPower()
	case 14:
		m = cmp.Or(o.survivor, m)
		o.cutOff(m, func() { o.restart(m) })
	case 15:
		o.stop(cmp.Or(o.survivor, m))
		time.Sleep(20 * time.Second)
	case 16:
		o.keepOldSide()
	case 17, 18:
		if o.recoverWith(m); o.rng.IntN(2) == 0 {
			o.forceHeir()
		}
		o.keepOldSide()
	case 19:
		if sides := o.sides(); len(sides) > 0 && len(o.machines) < mostMachines {
			o.add(o.buy(), sides[0][0])
		}
	}
	time.Sleep([]time.Duration{0, time.Second, 5 * time.Second, 20 * time.Second}[o.rng.IntN(4)])
	o.observe()
	if len(o.sides()) > 1 {
		o.expectNoSecret()
	}
}

// recoverWith forces m, adds up to two machines, and forgets the flag. Then the other machines return with their data.
func (o *operator) recoverWith(m *cluster.Member) {
	o.stop(o.machines...)
	o.askForForcing(m)
	time.Sleep(10 * time.Second)
	o.observe()
	o.survivor = m
	buys := o.rng.IntN(2) == 0
	for _, added := range o.except(m)[:oneOf(o.rng, 0, 1, 2, 2)] {
		if !isReady(m) {
			break
		}
		if buys && len(o.machines) < mostMachines {
			added = o.buy()
		}
		o.moveAway(added)
		o.add(added, m)
	}
	time.Sleep(oneOf(o.rng, 10*time.Second, 70*time.Second))
	o.startRest()
	time.Sleep(5 * time.Second)
}

// buy returns one more machine, without data.
func (o *operator) buy() *cluster.Member {
	m := o.c.PrepareJoined()
	o.machines = append(o.machines, m)
	return m
}

func (o *operator) except(m *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(o.machines), func(one *cluster.Member) bool { return one == m })
}

// askForForcing starts m with a flag that is new to it.
func (o *operator) askForForcing(m *cluster.Member) {
	o.start(m, false)
	time.Sleep(time.Second)
	o.start(m, true)
}

// cutPower restarts all machines. One of them boots long before or after the others, and perhaps twice.
func (o *operator) cutPower() {
	o.stop(o.machines...)
	odd := o.machines[o.rng.IntN(len(o.machines))]
	odd = oneOf(o.rng, odd, cmp.Or(o.survivor, odd))
	isFirst := o.rng.IntN(2) == 0
	for range 1 + o.rng.IntN(2) {
		for _, m := range o.machines {
			if (m == odd) == isFirst {
				o.restart(m)
			}
		}
		time.Sleep(oneOf(o.rng, 5*time.Second, 25*time.Second))
	}
	o.startRest()
}

func (o *operator) cutOff(m *cluster.Member, meanwhile func()) {
	o.note(m, "is cut off for a moment")
	o.c.Partition(m)
	time.Sleep(oneOf(o.rng, 0, 10*time.Second))
	meanwhile()
	time.Sleep(25 * time.Second)
	o.c.Heal()
}

func (o *operator) startRest() {
	for _, m := range o.machines {
		if !o.on[m] || m.Ended() != nil {
			o.restart(m)
		}
	}
}

func (o *operator) stop(machines ...*cluster.Member) {
	for _, m := range machines {
		if o.on[m] {
			o.note(m, fmt.Sprint("stops; its own error: ", m.Ended()))
			m.Kill()
			o.on[m] = false
		}
	}
}

// restart starts a machine with the flags that it had last.
func (o *operator) restart(m *cluster.Member) {
	o.stop(m)
	o.note(m, "starts")
	o.noteStart(m)
	m.Run()
	o.on[m] = true
}

func (o *operator) start(m *cluster.Member, forced bool) {
	o.stop(m)
	o.note(m, fmt.Sprint("gets --force-new-cluster=", forced))
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = forced })
	if o.hasFlag[m] = forced; !forced {
		delete(o.spent, m)
	}
	o.restart(m)
}

func (o *operator) moveAway(m *cluster.Member) {
	o.stop(m)
	o.note(m, "has its data moved away")
	dirs, _ := filepath.Glob(filepath.Join(m.DataDir(), "member*"))
	for _, dir := range dirs {
		o.moved = append(o.moved, o.t.TempDir())
		o.must(os.CopyFS(o.moved[len(o.moved)-1], os.DirFS(dir)))
	}
	m.Wipe()
	o.forgetData(m)
}

// add starts a machine without data as a new member of the cluster of another one. It reports whether that cluster has
// accepted the commands.
func (o *operator) add(m, to *cluster.Member) bool {
	o.note(m, "is added to "+to.Name)
	o.chooseSide(to)
	if o.joins {
		o.start(m, false)
		return true
	}
	initial := []config.InitialMember{{Name: m.Name, PeerURLs: []string{m.PeerURL()}}}
	m.Reconfigure(func(cfg *config.Config) {
		cfg.InitialCluster, cfg.InitialClusterState = initial, config.ClusterExisting
	})
	time.Sleep(6 * time.Second) // a change requires that the members have been connected for 5 s
	ctx, cancel := context.WithTimeout(o.t.Context(), 10*time.Second)
	defer cancel()
	for _, one := range to.Server().Members() {
		if !slices.Contains(one.PeerURLs, m.PeerURL()) {
			initial = append(initial, config.InitialMember{Name: fmt.Sprint(one.ID), PeerURLs: one.PeerURLs})
		} else if _, err := to.Client().MemberRemove(ctx, one.ID); err != nil {
			return false
		}
	}
	if _, err := to.Client().MemberAdd(ctx, []string{m.PeerURL()}); err != nil {
		return false
	}
	o.start(m, false)
	return true
}

// sides writes through each machine, and groups those that acknowledge it by whether they see each other's writes.
func (o *operator) sides() (sides [][]*cluster.Member) {
	var marks []string
	for _, m := range o.machines {
		o.attempts++
		key := fmt.Sprintf("write-%04d", o.attempts)
		if !isReady(m) || o.put(m, key) != nil {
			continue
		}
		o.note(m, "acknowledges "+key)
		o.written[key] = true
		keys := o.keys(m)
		if i := slices.IndexFunc(marks, func(mark string) bool { return keys[mark] }); i >= 0 {
			sides[i] = append(sides[i], m)
		} else if keys[key] {
			sides, marks = append(sides, []*cluster.Member{m}), append(marks, key)
		}
	}
	return sides
}

// keys returns the keys that a member has applied, or none if it does not answer.
func (o *operator) keys(m *cluster.Member) map[string]bool {
	keys := map[string]bool{}
	if !isReady(m) {
		return keys
	}
	ctx, cancel := context.WithTimeout(o.t.Context(), 3*time.Second)
	defer cancel()
	if resp, err := m.Client().Get(ctx, "", clientv3.WithPrefix(), clientv3.WithSerializable()); err == nil {
		for _, kv := range resp.Kvs {
			keys[string(kv.Key)] = true
		}
	}
	return keys
}

func (o *operator) expectNoSecret() {
	before := o.sides()
	time.Sleep(15 * time.Second)
	if sides := o.sides(); len(sides) > 1 && slices.EqualFunc(before, sides, slices.Equal) {
		o.expectHeld(slices.Concat(sides...))
		for _, side := range sides {
			o.note(side[0], "belongs to one of several clusters")
			if !slices.ContainsFunc(side, reportsRival) {
				o.t.Fatalf("the cluster of %s does not report the other one", side[0].Name)
			}
		}
	}
}

// read returns the keys in a folder "member", by forcing a copy of it. That must work unless the member was removed.
func (o *operator) read(dir string) map[string]bool {
	if log, _ := filepath.Glob(filepath.Join(dir, "wal", "*.wal")); len(log) == 0 {
		return nil
	}
	m := o.c.PrepareJoined()
	o.c.Forget(m)
	m.Host = "127.0.9.1"
	o.must(os.CopyFS(filepath.Join(m.DataDir(), "member"), os.DirFS(dir)))
	m.Reconfigure(func(cfg *config.Config) {
		cfg.Join, cfg.ForceNewCluster = []string{m.Host}, true
		cfg.InitialCluster, cfg.AdvertisePeerURLs, cfg.AdvertiseClientURLs = nil, nil, nil
	})
	m.Run()
	defer func() { m.Kill(); o.must(os.RemoveAll(m.DataDir())) }()
	patience := time.Now().Add(30 * time.Second)
	started := func() bool { return isReady(m) || m.Ended() != nil }
	o.c.Wait("the first start of a copy", func() bool { return started() || time.Now().After(patience) })
	if !started() { // a member without any data cannot tell that it is a copy, and needs a new flag
		if m.Server() != nil && m.Status().RaftAppliedIndex == 0 && reportsRival(m) {
			return nil // it knows a successor that runs, so no flag acts
		}
		o.on[m] = true
		o.askForForcing(m)
		delete(o.on, m)
	}
	o.c.Wait("a copy to serve clients", started)
	if err := m.Ended(); err != nil && !strings.Contains(err.Error(), "was removed") {
		o.t.Fatalf("a forced copy has ended: %v", err)
	}
	return o.keys(m)
}

// followManual continues with any member that has data, and returns the keys of the resulting cluster.
func (o *operator) followManual() map[string]bool {
	o.stop(o.machines...)
	survivor := o.machines[o.rng.IntN(len(o.machines))]
	wanted := o.read(filepath.Join(survivor.DataDir(), "member"))
	if len(wanted) == 0 {
		survivor = o.machines[0]
		o.moveAway(survivor)
		o.restore(survivor)
	}
	others := o.except(survivor) // the machines in --join come first
	for _, m := range others {
		o.moveAway(m)
	}
	o.askForForcing(survivor)
	o.c.WaitFor(time.Minute, "the forced member to serve clients", func() bool { return isReady(survivor) })
	o.start(survivor, false)
	survivor.AwaitReady()
	for _, m := range others {
		if !o.add(m, survivor) {
			o.t.Fatalf("%s cannot be added", m.Name)
		}
		m.AwaitReady()
	}
	if sides := o.sides(); len(sides) != 1 || len(sides[0]) != len(o.machines) {
		o.t.Fatal("the machines do not form one working cluster")
	}
	if slices.ContainsFunc(o.machines, reportsRival) {
		o.t.Error("a member still reports another cluster")
	}
	time.Sleep(time.Second) // keys is a serializable read, and the last write may have gone through another member
	keys := o.keys(others[0])
	for key := range wanted {
		if !keys[key] {
			o.t.Errorf("the cluster lacks %s, which %s had", key, survivor.Name)
		}
	}
	aside, _ := filepath.Glob(filepath.Join(survivor.DataDir(), "member.old-*")) // the pattern is well-formed
	o.moved = append(o.moved, aside...)
	return keys
}

func (o *operator) expectWrites(found map[string]bool) {
	for _, dir := range o.moved {
		maps.Copy(found, o.read(dir))
	}
	for _, key := range slices.Sorted(maps.Keys(o.written)) {
		if !found[key] {
			o.t.Errorf("no directory has %s any more", key)
		}
	}
}

func (o *operator) restore(m *cluster.Member) {
	_, err := snapshot.Restore(o.t.Context(), snapshot.RestoreOptions{
		SnapshotPath: o.snapshot, Name: m.Name, DataDir: m.DataDir(), InitialAdvertisePeerURLs: []string{m.PeerURL()},
		InitialCluster: config.FormatInitialCluster(cluster.Founders(founders)),
	})
	o.must(err)
}

func isReady(m *cluster.Member) bool {
	s := m.Server()
	return s != nil && closed(s.Ready()) && !stopped(s)
}

func (o *operator) put(m *cluster.Member, key string) error {
	ctx, cancel := context.WithTimeout(o.t.Context(), 3*time.Second)
	defer cancel()
	_, err := m.Client().Put(ctx, key, "1")
	return err
}

func reportsRival(m *cluster.Member) bool {
	return strings.Contains(strings.Join(m.Status().Errors, "\n"), "there are two clusters")
}
