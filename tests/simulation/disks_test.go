package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

const (
	// leastDiskBytes is the smallest disk for which the manual promises that a quarter fits.
	leastDiskBytes = reserve.LeastDisk
	// The smallest disk holds groupsOnDisk groups. A group is the keys that one transaction writes.
	groupsOnDisk = 400
	// The retention keeps retainedGroups transactions, and the data has at most mostGroups. Together with the unused
	// space in pages, this stays below a quarter of the disk.
	retainedGroups, mostGroups = 16, 56
)

// diskLoad overwrites groups of keys at a steady rate.
type diskLoad struct {
	keys, valueBytes int // of a group
	interval         time.Duration
	// acknowledged has the number of acknowledged writes for each group.
	acknowledged []int64
}

// smallDisks checks the promise of automatic recovery on disks that are smaller than the quota.
func (r *run) smallDisks(plan replay.Plan) *linearizability.History {
	r.pace = pace{heartbeat: swarmHeartbeat, patience: 2 * time.Minute, pause: time.Minute}
	smallest := oneOf[int64](r.rng, leastDiskBytes, leastDiskBytes*5/4)
	l := &diskLoad{
		valueBytes: oneOf(r.rng, 9000, 30_000, 200_000), acknowledged: make([]int64, 1+r.rng.IntN(mostGroups)),
		interval: oneOf(r.rng, 15*time.Millisecond, 100*time.Millisecond, time.Second),
	}
	l.keys = int(smallest/groupsOnDisk) / l.valueBytes
	retention := autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: retainedGroups}
	if l.interval >= time.Second {
		retention = autocompact.Retention{Mode: autocompact.CompactPeriodic, Period: retainedGroups * l.interval}
	}
	r.start(plan.Seed, []cluster.Option{
		cluster.Members(oneOf(r.rng, 1, 3, 3, 3)),
		cluster.Configure(func(c *config.Config) { c.AutoCompaction, c.Upkeep.RecoverNoSpace = retention, true }),
	})
	r.t.Logf("%d groups of %d values with %d bytes, one each %v", len(l.acknowledged), l.keys, l.valueBytes, l.interval)
	r.sizeDisks(smallest)

	for left := 2 * groupsOnDisk; left > 0; {
		healthy, writes := r.disturbOne(), min(left, groupsOnDisk/10+r.rng.IntN(groupsOnDisk/2))
		for range writes {
			r.overwrite(l, oneOf(r.rng, healthy...))
		}
		left -= writes
		r.quiet()
	}
	r.check()
	r.checkGroups(l)
	return nil
}

// sizeDisks gives all members the smallest disk, or some of them a larger one.
func (r *run) sizeDisks(smallest int64) {
	equal := r.rng.IntN(2) == 0
	for i, m := range r.c.Members() {
		size := smallest
		if !equal && i > 0 {
			size = oneOf(r.rng, smallest, smallest*5/4, 4*smallest)
		}
		r.t.Logf("the disk of %s has %d MiB", m.Name, size>>20)
		m.SizeDisk(size)
	}
	time.Sleep(12 * time.Second) // the members have started on the real disk, and the leader remembers its size
}

// disturbOne may give one member a fault that lasts until quiet. It returns the members without a fault.
func (r *run) disturbOne() (healthy []*cluster.Member) {
	members := r.c.Members()
	if len(members) == 1 || r.rng.IntN(3) == 0 {
		return members
	}
	m := oneOf(r.rng, members...)
	switch r.rng.IntN(4) {
	case 0:
		r.note("%s loses its power", m.Name)
		r.kill(m)
	case 1:
		r.note("%s stops", m.Name)
		m.Stop()
		r.off[m] = true
	case 2:
		r.note("%s is cut off from the others", m.Name)
		r.c.Partition(m)
	case 3:
		r.note("the disk of %s is slow", m.Name)
		m.SlowDisk(swarmHeartbeat / 2)
	}
	return r.without(m)
}

// overwrite writes the group with the fewest writes. It may fail because of a fault, but not for lack of space.
func (r *run) overwrite(l *diskLoad, through *cluster.Member) {
	group := slices.Index(l.acknowledged, slices.Min(l.acknowledged))
	var puts []clientv3.Op
	for i := range l.keys {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(group, "/", i), strings.Repeat("v", l.valueBytes)))
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), r.pace.patience)
	defer cancel()
	switch _, err := through.Client().Txn(ctx).Then(puts...).Commit(); {
	case err == nil:
		l.acknowledged[group]++
	case errors.Is(err, rpctypes.ErrNoSpace):
		r.t.Fatalf("a write through %s: %v", through.Name, err)
	default:
		r.note("a write through %s: %v", through.Name, err)
	}
	time.Sleep(l.interval)
}

// checkGroups checks that most writes have succeeded, and that each member has them.
func (r *run) checkGroups(l *diskLoad) {
	var sum int64
	for group, writes := range l.acknowledged {
		sum += writes
		for _, m := range r.c.Members() {
			got, err := m.Client().Get(r.t.Context(), fmt.Sprint(group, "/0"))
			r.must(err)
			if len(got.Kvs) != 1 || got.Kvs[0].Version < writes {
				r.t.Errorf("%s lacks some of the %d acknowledged writes of group %d", m.Name, writes, group)
			}
		}
	}
	if sent := int64(2 * groupsOnDisk); sum < sent*9/10 {
		r.t.Errorf("only %d of %d writes have succeeded", sum, sent)
	}
}
