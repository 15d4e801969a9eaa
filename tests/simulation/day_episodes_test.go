package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
)

// fillerBytes is the size of the values that fill the database.
const fillerBytes = 64 << 10

func (d *day) episodes() []episode {
	return []episode{
		{"a member is down for an hour", d.memberDown},
		{"the quota is exceeded", d.noSpace},
		{"a bit flips", d.flippedBit},
		{"leadership moves", d.leaderMoves},
		{"the leader dies", d.leaderDies},
		{"a member is cut off", d.cutOff},
		{"a member dies at its task", d.dieAtWork},
		{"the cluster is restored online", d.goBack},
	}
}

// churn writes a few megabytes and deletes them.
func (d *day) churn() {
	const keys = 64
	key := func(i int) string { return fmt.Sprint("churn/", i) }
	if !d.writeFillers(keys, key) {
		return
	}
	for i := range keys {
		if d.load.Delete(0, key(i)) == 0 {
			d.t.Fatalf("the deletion of %s has failed", key(i))
		}
	}
}

// writeFillers writes n large values, and reports whether the quota had room for all of them.
func (d *day) writeFillers(n int, key func(int) string) bool {
	d.t.Helper()
	for i := range n {
		switch op := d.load.Put(0, key(i), fillerBytes); {
		case op.Code == codes.ResourceExhausted.String():
			return false
		case op.Outcome != linearizability.Done:
			d.t.Fatalf("a write has failed: %v", op)
		}
		if i%20 == 0 {
			time.Sleep(time.Second) // keeps both the number and the size of the commits small
		}
	}
	return true
}

// put writes a small value, and returns it.
func (d *day) put(key string) (value string) {
	d.t.Helper()
	op := d.load.Put(0, key, 16)
	if op.Outcome != linearizability.Done {
		d.t.Fatalf("a write has failed: %v", op)
	}
	return op.Writes[0].Value
}

// switchOff kills a member. Its clients move to the others.
func (d *day) switchOff(m *cluster.Member) {
	d.note("%s loses its power", m.Name)
	d.overseer.setDown(m, true)
	d.kill(m)
	d.load.use(d.without(m))
}

func (d *day) switchOn(m *cluster.Member) {
	d.overseer.setDown(m, false)
	d.revive(m)
	m.WaitReady()
	d.load.use(d.c.Members())
}

func (d *day) memberDown() {
	m := d.c.Follower()
	d.switchOff(m)
	d.pass(time.Hour)
	d.switchOn(m)
}

func (d *day) leaderMoves() {
	for range 3 {
		d.c.MoveLeader(d.c.Follower())
		d.pass(d.upTo(20 * time.Minute))
	}
}

func (d *day) leaderDies() {
	m := d.c.Leader()
	d.switchOff(m)
	d.pass(d.upTo(10 * time.Minute))
	d.switchOn(m)
}

func (d *day) cutOff() {
	m := oneOf(d.rng, d.c.Members()...)
	d.overseer.setDown(m, true)
	d.c.Partition(m)
	d.pass(20 * time.Minute)
	d.overseer.setDown(m, false)
	d.c.Heal()
	d.c.WaitApplied()
}

// dieAtWork kills a member during a maintenance task.
func (d *day) dieAtWork() {
	m := d.c.Follower()
	m.SlowDisk(10 * time.Second)
	id := d.startRun(schedulepb.Kind_DEFRAG, m)
	d.c.WaitFor(10*time.Minute, "the task to begin", func() bool {
		open := d.c.Leader().OpenTask()
		return open.GetRun() == id && open.GetReports() > 0 && m.AtWork()
	})
	d.switchOff(m)
	m.SlowDisk(0)
	d.pass(d.upTo(10 * time.Minute))
	d.switchOn(m)
	d.awaitRun(id)
}

// noSpace exceeds the quota with old revisions, which may be compacted after an hour. The members must then recover on
// their own.
func (d *day) noSpace() {
	if d.writeFillers(4*dayQuotaBytes/fillerBytes, func(int) string { return "filler" }) {
		d.t.Fatal("no write exceeded the quota")
	}
	// Members apply alarms at different times. Wait until all of them have the alarm, and then until none has it any
	// more. Only then does every member accept writes.
	raised := func(m *cluster.Member) bool { return len(m.Server().Alarms()) > 0 }
	cleared := func(m *cluster.Member) bool { return !raised(m) }
	d.c.Wait("the alarm on all members", func() bool { return !slices.ContainsFunc(d.c.Members(), cleared) })
	d.c.WaitFor(3*time.Hour, "the end of NOSPACE", func() bool { return !slices.ContainsFunc(d.c.Members(), raised) })
	d.put("room")
}

// flippedBit damages the file of a follower. The members must detect the damage within the check interval. The run
// then rebuilds the member, as an operator would. Its clients stay until it withdraws, and get no wrong value.
func (d *day) flippedBit() {
	m := d.c.Follower()
	d.suspects.harm(m)
	d.load.Rest(true)
	time.Sleep(d.pace.patience)
	m.DamageValue(d.put("precious"))
	d.load.Rest(false)
	d.c.WaitFor(checkInterval+time.Hour, "the flipped bit to be found", func() bool {
		return m.Server().Replica().Backend.Damage() != nil
	})
	d.load.use(d.without(m)) // it may refuse them for hours
	time.Sleep(10 * time.Minute)
	if alarms := d.c.Leader().Server().Alarms(); len(alarms) > 0 {
		d.t.Errorf("%s knows of its damage, but the others are stopped by %v", m.Name, alarms)
	}
	d.awaitRun(d.startRun(schedulepb.Kind_REBUILD, m))
	d.c.WaitApplied()
	kept, _ := filepath.Glob(m.DatabaseFile() + ".damaged-*") // the pattern is well-formed
	if len(kept) != 1 {
		d.t.Fatalf("%s has kept the damaged files %v, want one", m.Name, kept)
	}
	d.must(os.Remove(kept[0]))
	m.Repaired()
	d.suspects.harmed.Clear()
	d.load.use(d.c.Members())
}

// goBack restores the running cluster at a revision of the last hour. The clients rest, so that the history has every
// revision, and any backup can be compared with it.
func (d *day) goBack() {
	d.load.Rest(true)
	defer d.load.Rest(false)
	time.Sleep(d.pace.patience)
	d.c.WaitApplied()
	leader := d.c.Leader().Server()
	d.c.WaitFor(d.pace.pause, "the watchers to catch up", func() bool { return d.load.Collected() >= leader.Revision() })
	newest := leader.Revision()
	retained := newest - leader.CompactRevision()
	to := newest - 1 - d.rng.Int64N(max(1, min(50, retained-2)))
	restored := d.load.rec.BeginRecovery()
	through := oneOf(d.rng, d.c.Members()...).Server()
	result, err := through.RestoreOnline(d.t.Context(), restore.Options{ToRevision: to})
	if err != nil {
		d.t.Fatalf("restoring revision %d: %v", to, err)
	}
	restored(to, result.Revision)
	d.restoredAt = result.Revision
	for _, m := range d.c.Members() {
		_, err := d.load.readAll(m, result.Revision)
		d.must(err)
	}
}

// startRun requests a maintenance run for one member, and returns its ID.
func (d *day) startRun(kind schedulepb.Kind, m *cluster.Member, parameters ...*schedulepb.Parameter) uint64 {
	d.t.Helper()
	resp, err := d.c.Leader().UpkeepClient().Run(d.t.Context(), &upkeeppb.RunRequest{
		Kind: kind, Members: []uint64{m.Server().ID()}, Parameters: parameters,
	})
	if err != nil {
		d.t.Fatalf("%s: %v", kind, err)
	}
	return resp.Run
}

// awaitRun waits until a maintenance run has succeeded.
func (d *day) awaitRun(id uint64) {
	d.t.Helper()
	var ended *schedulepb.Run
	d.c.WaitFor(time.Hour, fmt.Sprintf("run %d", id), func() bool {
		for _, r := range d.c.Leader().Maintenance().Runs {
			if r.Id == id && r.State != schedulepb.Run_OPEN {
				ended = r
			}
		}
		return ended != nil
	})
	if ended.State != schedulepb.Run_SUCCEEDED {
		d.t.Fatalf("%s: %s\n%s", ended.Kind, ended.Message, d.c.EventLines(d.c.Events(0)))
	}
}
