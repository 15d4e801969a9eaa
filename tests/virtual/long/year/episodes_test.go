package year

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// episode is something that happens to the machines. It begins in a healthy cluster, and ends with five running machines.
type episode struct {
	name string
	play func(*life)
}

var episodes = []episode{
	{"a machine restarts", func(l *life) { l.returns(func(*cluster.Member) {}) }},
	{"a machine restarts with another address", func(l *life) { l.returns(l.move) }},
	{"a machine returns with an empty disk", func(l *life) { l.returns(l.wipe) }},
	{"a machine returns with an empty disk and another address", func(l *life) { l.returns(func(m *cluster.Member) { l.wipe(m); l.move(m) }) }},
	{"a machine returns with an old disk", (*life).returnsWithOldDisk},
	{"a voter returns after it was replaced", (*life).returnsLate},
	{"a machine is lost for good", (*life).lostForGood},
	{"a machine is taken out of service", (*life).leaves},
	{"the wanted size changes", (*life).resize},
	{"all machines restart with other addresses", (*life).powerFails},
	{"a majority is lost for good", (*life).majorityLost},
	{"another cluster gets the address of a lost machine", (*life).secondCluster},
	{"a clone runs beside its original", (*life).cloneRuns},
	{"the flags for forcing are forgotten", (*life).flagsAreForgotten},
}

// returns lets a machine crash, changes it, and starts it again.
func (l *life) returns(change func(*cluster.Member)) {
	m := l.victim()
	l.crash(m)
	change(m)
	time.Sleep(l.upTo([]time.Duration{time.Second, time.Minute, l.lostAfter * 5 / 4}[l.rng.IntN(3)]))
	l.start(m)
}

// returnsWithOldDisk may need an operator if the copy is from before a forcing, and its voters have had other addresses.
func (l *life) returnsWithOldDisk() {
	var leftBehind *cluster.Member
	l.returns(func(m *cluster.Member) {
		if l.beforeForcing[l.copies[m]] {
			leftBehind = m
		}
		l.useOldDisk(m)
	})
	if m := leftBehind; m != nil {
		if time.Sleep(l.upTo(time.Minute)); serves(m) {
			return
		}
		l.crash(m)
		l.wipe(m)
		l.dropCopy(m)
		l.start(m)
	}
}

func (l *life) returnsLate() {
	m := l.anyOf(l.voting())
	l.crash(m)
	if l.voters < len(l.machines) {
		l.awaitRecovery()
	} else {
		time.Sleep(l.lostAfter * 3 / 2) // there is no standby, so the voter stays
	}
	l.start(m)
}

func (l *life) lostForGood() {
	m := l.victim()
	l.crash(m)
	time.Sleep(l.upTo(l.lostAfter * 3 / 2))
	l.replace(m)
}

func (l *life) leaves() {
	m := l.victim()
	id := m.Server().ID()
	l.note("%s is removed", m.Name)
	l.await(m.Name+" has left", func() bool {
		if m.Ended() == nil {
			ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
			defer cancel()
			_, _ = l.other(m).Client().MemberRemove(ctx, id) // fails until the members have been connected for a while
			time.Sleep(10 * time.Second)
		}
		return m.Ended() != nil
	})
	if err := m.Ended(); !errors.Is(err, server.ErrLeft) {
		l.t.Fatalf("%s has ended with %v", m.Name, err)
	}
	l.crash(m)
	l.replace(m)
}

func (l *life) resize() {
	l.voters = map[int]int{3: 5, 5: 3}[l.voters]
	l.note("%d voters are wanted", l.voters)
	l.setPolicy()
}

func (l *life) powerFails() {
	time.Sleep(70 * time.Second) // until a flag for forcing that has stayed counts as forgotten
	defer l.withoutMajority()()
	for _, m := range l.machines {
		l.crash(m)
	}
	for _, i := range l.rng.Perm(len(l.machines)) {
		l.move(l.machines[i])
	}
	for _, i := range l.rng.Perm(len(l.machines)) {
		time.Sleep(l.upTo(time.Minute))
		l.start(l.machines[i])
	}
}

// majorityLost leaves only the leader, which has all acknowledged writes. The operator continues with it, as the manual says.
func (l *life) majorityLost() {
	defer l.withoutMajority()()
	survivor := l.c.Leader()
	others := slices.DeleteFunc(l.running(), func(m *cluster.Member) bool { return m == survivor })
	for _, m := range others {
		l.crash(m)
		l.wipe(m)
	}
	for _, m := range others[:l.rng.IntN(len(others)+1)] { // these must not found another cluster
		l.start(m)
	}
	time.Sleep(l.upTo(2 * time.Minute))
	l.crash(survivor)
	for _, dir := range l.copies {
		l.beforeForcing[dir] = true
	}
	l.setForced(survivor, true)
	l.note("--force-new-cluster, which is never removed")
	l.start(survivor)
	l.await(survivor.Name+" serves clients", func() bool { return serves(survivor) })
	for _, m := range others {
		if l.down[m] {
			l.start(m)
		}
	}
}

// other returns a running voter other than m.
func (l *life) other(m *cluster.Member) *cluster.Member {
	return l.anyOf(slices.DeleteFunc(l.voting(), func(one *cluster.Member) bool { return one == m }))
}

func (l *life) start(m *cluster.Member) {
	l.note("%s starts at %s", m.Name, m.Host)
	l.down[m] = false
	m.Run()
}

// crash switches a machine off. Sometimes, somebody then makes a copy of its disk.
func (l *life) crash(m *cluster.Member) {
	l.note("%s crashes", m.Name)
	l.down[m] = true
	m.Kill()
	if _, err := os.Stat(m.DatabaseFile()); err == nil && l.copies[m] == "" {
		l.copies[m] = l.t.TempDir()
		l.must(os.CopyFS(l.copies[m], os.DirFS(m.DataDir())))
	}
}

func (l *life) wipe(m *cluster.Member) {
	l.note("%s loses its disk", m.Name)
	m.Wipe()
}

func (l *life) useOldDisk(m *cluster.Member) {
	l.note("%s gets an old copy of its disk", m.Name)
	m.Wipe()
	l.must(os.CopyFS(m.DataDir(), os.DirFS(l.copies[m])))
	l.dropCopy(m)
	l.setForced(m, false) // the copy may be from before the flag and from another address, and would then run on its own
}

func (l *life) dropCopy(m *cluster.Member) {
	l.must(os.RemoveAll(l.copies[m]))
	delete(l.copies, m)
}

// move gives a stopped machine an address that no machine has at the moment.
func (l *life) move(m *cluster.Member) {
	m.Host = l.freeHost()
	l.publish()
}

func (l *life) freeHost() string {
	for {
		host := fmt.Sprint("127.0.1.", 1+l.rng.IntN(addresses))
		if !l.taken[host] && !slices.ContainsFunc(l.machines, func(other *cluster.Member) bool { return other.Host == host }) {
			return host
		}
	}
}

// buy adds a machine, but does not start it.
func (l *life) buy() *cluster.Member {
	m := l.c.PrepareJoined()
	m.Reconfigure(l.useList)
	m.Host = ""
	m.SetClock(l.skipped)
	l.machines, l.down[m] = append(l.machines, m), true
	l.move(m)
	return m
}

// replace throws a stopped machine away, and starts a new one. The new one takes its place in --join.
func (l *life) replace(old *cluster.Member) {
	l.note("%s is thrown away", old.Name)
	old.Wipe()
	l.dropCopy(old)
	l.c.Forget(old)
	at := slices.Index(l.machines, old)
	old.Host = "127.0.9.9" // its address is free again
	m := l.buy()
	l.machines[at] = m
	l.machines = l.machines[:len(l.machines)-1]
	l.publish()
	l.start(m)
}
