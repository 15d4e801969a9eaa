package simulation

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
	"github.com/upkeep-kv/upkeep/tests/support/uneven"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	unevenBytes = 16 << 20
	// mostGrowth is the most that a compaction may add to a file of this size.
	mostGrowth = 8 << 20
	// A task may take as long as taskSyncs syncs, and syncsPerMiB more for each MiB in the file.
	taskSyncs, syncsPerMiB = 20, 2
	// planningTime is added for the leader, which starts and ends a run at intervals of a second.
	planningTime = 2 * time.Second
)

// TestUnevenData runs a seed whose objects have hot keys between them.
func TestUnevenData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) { newRun(t, 1, openJournal(t), newStates()).unevenData(1) })
}

func (r *run) uneven(plan replay.Plan) *linearizability.History {
	r.unevenData(plan.Seed / cycle)
	return nil
}

// unevenData maintains generated data on disks with slow syncs, and checks that this does no harm.
func (r *run) unevenData(seed uint64) {
	r.pace = pace{heartbeat: swarmHeartbeat, patience: time.Minute, pause: time.Minute}
	r.syncTime = oneOf(r.rng, 10*time.Millisecond, 30*time.Millisecond)
	repository := r.newBackups()
	r.start(seed, []cluster.Option{
		repository.clients(), cluster.Upkeep(func(u *config.Upkeep) { u.CheckInterval, u.Settle = 0, 0 }),
	})
	data := uneven.New(seed, unevenBytes)
	r.must(data.Fill(r.t.Context(), r.c.Client()))
	for _, m := range r.c.Members() {
		m.SlowDisk(r.syncTime)
	}
	r.expectLittleGrowth()
	r.expectTimelyTasks(oneOf(r.rng, r.c.Members()...), repository.location)
	for written := int64(0); written < unevenBytes/4; { // includes mass deletions
		w := data.Next()
		r.must(w.Send(r.t.Context(), r.c.Client()))
		written += w.Bytes
	}
	r.expectLittleGrowth()
	r.expectLeaseToSurvive()
	r.c.CheckHashes()
}

// expectLittleGrowth compacts the whole history, and compares the sizes of the files.
func (r *run) expectLittleGrowth() {
	time.Sleep(time.Second) // until all writes are in the files
	var before []int64
	for _, m := range r.c.Members() {
		before = append(before, m.Status().DbSize)
	}
	r.c.Compact(r.c.Leader().Server().Revision())
	for i, m := range r.c.Members() {
		if after := m.Status().DbSize; after > before[i]+mostGrowth {
			r.t.Errorf("a compaction has taken the file of %s from %d to %d MiB", m.Name, before[i]>>20, after>>20)
		}
	}
}

// expectTimelyTasks runs each kind of task under a light load. They have no deadline, which would make them hurry.
func (r *run) expectTimelyTasks(m *cluster.Member, repository string) {
	ctx, client := r.t.Context(), m.Client()
	var load routine.Loop
	load.Start(func(running context.Context) {
		for routine.Sleep(running, 3*time.Millisecond) == nil {
			if _, err := client.Put(ctx, "light", "load"); err != nil {
				r.t.Errorf("a put during maintenance: %v", err)
			}
		}
	})
	defer load.Stop()
	expect := func(name string, task func()) {
		time.Sleep(time.Second)
		start, allowed := time.Now(), time.Duration(taskSyncs+syncsPerMiB*m.Status().DbSize>>20)*r.syncTime
		allowed += planningTime
		if task(); time.Since(start) > allowed {
			r.t.Errorf("%s of %s took %v with syncs of %v; %v are allowed",
				name, m.Name, time.Since(start), r.syncTime, allowed)
		}
	}
	expect("a snapshot", func() {
		saved, err := client.SnapshotWithVersion(ctx)
		r.must(err)
		defer saved.Snapshot.Close()
		_, err = io.Copy(io.Discard, saved.Snapshot)
		r.must(err)
	})
	to := []*schedulepb.Parameter{{Name: "destination", Value: repository}}
	for _, request := range []*upkeeppb.RunRequest{
		{Kind: schedulepb.Kind_DEFRAG, Members: []uint64{m.Server().ID()}},
		{Kind: schedulepb.Kind_BACKUP, Members: []uint64{m.Server().ID()}, Parameters: to},
		{Kind: schedulepb.Kind_CHECK},
	} {
		expect(request.Kind.String(), func() {
			if run := r.c.RunMaintenance(request); run.State != schedulepb.Run_SUCCEEDED {
				r.t.Errorf("%v: %s", request.Kind, run.Message)
			}
		})
	}
}

// expectLeaseToSurvive renews a lease every second. Meanwhile, a member becomes the leader whose backlog takes longer
// than the TTL, because it commits each entry on its own.
func (r *run) expectLeaseToSurvive() {
	const ttl = 3 * time.Second
	ctx, slow := r.t.Context(), r.c.Follower()
	slow.Reconfigure(func(c *config.Config) { c.BackendBatchLimit = 1 })
	client := r.c.Leader().Client()
	lease, err := client.Grant(ctx, int64(ttl.Seconds()))
	r.must(err)
	var renewing routine.Loop
	renewing.Start(func(ctx context.Context) {
		var calls sync.WaitGroup
		defer calls.Wait()
		for routine.Sleep(ctx, time.Second) == nil {
			calls.Go(func() { _, _ = client.KeepAliveOnce(ctx, lease.ID) }) // only the fate of the lease matters
		}
	})
	defer renewing.Stop()
	slow.SlowDisk(swarmHeartbeat)
	for i := 0; slow.Server().Applied()+uint64(2*ttl/swarmHeartbeat) > r.c.Leader().Server().Applied(); i++ {
		_, err := client.Put(ctx, "lock", fmt.Sprint(i), clientv3.WithLease(lease.ID))
		r.must(err)
	}
	r.c.MoveLeader(slow)
	r.c.WaitApplied()
	time.Sleep(2 * ttl)
	if _, held := r.c.Get("lock"); !held {
		r.t.Error("a lease that was renewed every second has expired")
	}
}
