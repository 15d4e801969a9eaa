package engine

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// disturber does the maintenance that a schedule has for a request. None of it loses an acknowledged write.
type disturber struct {
	fleet *fleet.Fleet
	path  *clientpath.Path
	test  *history.Test
	undo  disturbance // a restore replaces the members, and so needs the turn of a command

	space     scheduledSpace
	expiryDue atomic.Bool // the fault "expired" waits for the next request
}

func (d *disturber) reset() {
	d.space.clear()
	d.expiryDue.Store(false)
}

// Clients run in real time, so faults have to wait for them.
const (
	// watcherTime is how long a fault waits for the watcher that it is meant for.
	watcherTime = time.Second
	// quietTime lets clients finish their work in the background, so that a fault finds the same state in each run.
	quietTime = 50 * time.Millisecond
	// outageTime is how long connections are refused in a restore. Some clients list their keys again only after that.
	outageTime = 500 * time.Millisecond
)

// Precede implements clientpath.Disturber.
func (d *disturber) Precede(ctx context.Context, f faults.Fault, a faults.Access, delay clientpath.Delay) {
	if d.expiryDue.Swap(false) {
		d.test.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Struck, Fault: faults.Expired})
		d.expire(delay)
	}
	switch f.Kind {
	case faults.Gap, faults.LostLeader, faults.Restored, verbs.Compacted:
		if f.Named && a.Write {
			delay(watcherTime, func() bool { return d.path.Faults.Watches(a.Keys) })
			// Another client may still be listing the keys that it will watch.
			delay(quietTime, never)
			_ = d.path.Faults.Gate.Drain(ctx) // the request reports the end of ctx
			delay(4*quietTime, never)
		}
		if f.Kind == verbs.Compacted {
			d.path.Faults.CancelWatchers()
			time.Sleep(time.Millisecond) // virtual members cancel them before time passes
		}
	case faults.Expired:
		if a.Op == "put" && a.Lease != 0 { // its client begins to renew the lease only after the answer
			delay(quietTime, never)
			_ = d.path.Faults.Gate.Drain(ctx) // an earlier read must not see the key; the put reports the end of ctx
			d.spare(faults.Expired)
			d.expiryDue.Store(true)
		} else {
			d.expire(delay)
		}
	case faults.Full:
		d.fill()
	}
	if d.space.needsAlarm(a) { // checked for each request, because Upkeep lowers the alarm by itself
		lasting, cancel := context.WithTimeout(context.Background(), d.fleet.Patience)
		defer cancel()
		d.raiseNoSpace(lasting)
	}
}

func never() bool { return false }

// spare records that a fault of the schedule is impossible.
func (d *disturber) spare(fault string) {
	d.test.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Spared, Fault: fault})
}

// Around implements clientpath.Disturber.
func (d *disturber) Around(
	ctx context.Context, kind string, a faults.Access, execute func() (any, error),
) (response any, err error) {
	switch {
	case !d.path.Faults.Schedule.Maintains():
		return execute()
	case kind == faults.NoSpaceStored && (a.Waits ||
		!d.fleet.LikeEtcd(context.Background(), append(d.fleet.Connected(), d.fleet.All()...)[0])):
		kind = faults.NoSpace
	}
	if a.Waits && kind != faults.NoSpace {
		// The request may wait for other clients, so it must not keep them out.
		if kind == faults.Restored {
			d.spare(kind)
			kind = ""
		}
		if _, err := d.Around(ctx, kind, faults.Access{}, func() (any, error) { return nil, nil }); err != nil {
			return nil, err
		}
		return execute()
	}
	around := map[string]disturbance{
		faults.Gap: d.leaveGap, faults.NoSpace: d.refuse, faults.NoSpaceStored: d.storeAndRefuse,
		faults.Restored: d.undo, faults.LostLeader: d.loseLeader,
	}[kind]
	if around == nil {
		refused := d.path.Faults.Gate.Pass(ctx, func() { response, err = execute() })
		return response, cmp.Or(refused, err)
	}
	defer d.path.Bubble.Calls.Begin(vclock.CallTime)()
	if err := d.path.Faults.Gate.Close(ctx); err != nil {
		return nil, err
	}
	defer d.path.Faults.Gate.Open()
	// The maintenance must be completed even if the client gives up.
	lasting, cancel := context.WithTimeout(context.Background(), fleet.LongestChange)
	defer cancel()
	if d.fleet.AgreedLeader(lasting) == nil {
		d.spare(kind)
		return execute()
	}
	return around(lasting, disturbed{ctx, a, execute})
}

// disturbed is a request around which maintenance is done.
type disturbed struct {
	ctx context.Context
	faults.Access
	execute func() (any, error)
}

// disturbance executes a request amid maintenance. It ignores errors of the maintenance: then the test has caused
// faults of its own, such as an alarm, and the request is only disturbed less.
type disturbance func(context.Context, disturbed) (any, error)

// leaveGap disconnects the watchers, executes the request, and compacts the history beyond its revision. Watchers can
// connect again afterwards.
func (d *disturber) leaveGap(ctx context.Context, r disturbed) (any, error) {
	d.breakWatches(ctx, faults.Gap)
	response, err := r.execute()
	// A compaction keeps its own revision, and a client may ask for the one after its request. So two more are needed.
	_ = d.writeElsewhere(ctx, 1)
	if deleted, err := d.fleet.Client().Delete(ctx, elsewhere); err == nil {
		_, _ = d.fleet.Client().Compact(ctx, deleted.Header.Revision)
	}
	_ = d.fleet.Operator().Settle(ctx)
	return response, err
}

// loseLeader ends the watches as the loss of the leader can, lets another member lead, and executes the request before
// the watchers are back. Killing the leader would hit other clients in each run, because they choose their members.
func (d *disturber) loseLeader(ctx context.Context, r disturbed) (any, error) {
	d.breakWatches(ctx, faults.LostLeader)
	leader := d.fleet.AgreedLeader(ctx)
	for _, m := range d.fleet.Connected() {
		if m != leader && !m.Blocked() && !m.View(ctx).Learner {
			_, _ = d.fleet.Operator().Lead(ctx, m)
			break
		}
	}
	response, err := r.execute()
	_ = d.fleet.Operator().Settle(ctx)
	return response, err
}

// elsewhere is the key of another application in the same cluster.
const elsewhere = "upkeep-explore"

// writeElsewhere raises the revision by n.
func (d *disturber) writeElsewhere(ctx context.Context, n int) error {
	errs := make([]error, n)
	var puts sync.WaitGroup
	for i := range n {
		puts.Go(func() { _, errs[i] = d.fleet.Client().Put(ctx, elsewhere, "") })
	}
	puts.Wait()
	return cmp.Or(errs...)
}

// refuse executes a request while NOSPACE is raised.
func (d *disturber) refuse(ctx context.Context, r disturbed) (any, error) {
	if r.Grows {
		lower := d.raiseNoSpace(ctx)
		defer lower()
	}
	return r.execute()
}

// storeAndRefuse treats a request as etcd treats the write that exceeds the quota.
func (d *disturber) storeAndRefuse(ctx context.Context, r disturbed) (any, error) {
	response, err := r.execute()
	if err != nil || !r.Grows {
		return response, err
	}
	lower := d.raiseNoSpace(ctx)
	lower()
	return nil, rpctypes.ErrGRPCNoSpace
}

// breakWatches disconnects the watchers. If a client does not read, its stream may still be open afterwards.
func (d *disturber) breakWatches(ctx context.Context, fault string) {
	d.path.Faults.BreakWatches(fault, func(ended func() bool) { _ = d.fleet.Wait(ctx, "", ended) })
}
