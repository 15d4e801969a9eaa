package engine

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// A schedule can do maintenance around one request. None of it loses an acknowledged write.

// Clients run in real time, so faults have to wait for them.
const (
	// watcherTime is how long a fault waits for the watcher that it is meant for.
	watcherTime = time.Second
	// quietTime lets clients finish their work in the background, so that a fault finds the same state in each run.
	quietTime = 50 * time.Millisecond
	// outageTime is how long connections are refused in a restore. Some clients list their keys again only after that.
	outageTime = 500 * time.Millisecond
)

// precede does the part of a fault that comes before its request, while other requests continue.
func (o observer) precede(ctx context.Context, c *call, f faults.Fault, a faults.Access) {
	delay := o.delayOf(ctx, c)
	if o.expiryDue.Swap(false) {
		o.traffic.Add(diagnosis.Fact{Kind: diagnosis.Struck, Fault: faults.Expired})
		o.expire(delay)
	}
	switch f.Kind {
	case faults.Gap, faults.LostLeader, faults.Restored, verbs.Compacted:
		if f.Named && a.Write {
			delay(watcherTime, func() bool { return o.injector.Watches(a.Keys) })
			// Another client may still be listing the keys that it will watch.
			delay(quietTime, never)
			_ = o.injector.Gate.Drain(ctx) // the request reports the end of ctx
			delay(4*quietTime, never)
		}
		if f.Kind == verbs.Compacted {
			o.injector.CancelWatchers()
			time.Sleep(time.Millisecond) // virtual members cancel them before time passes
		}
	case faults.Expired:
		if a.Op == "put" && a.Lease != 0 { // its client begins to renew the lease only after the answer
			delay(quietTime, never)
			_ = o.injector.Gate.Drain(ctx) // an earlier read must not see the key; the put reports the end of ctx
			o.spare(faults.Expired)
			o.expiryDue.Store(true)
		} else {
			o.expire(delay)
		}
	case faults.Full:
		o.fill()
	}
	if o.space.needsAlarm(a) { // checked for each request, because Upkeep lowers the alarm by itself
		lasting, cancel := context.WithTimeout(context.Background(), o.patience)
		defer cancel()
		o.raiseNoSpace(lasting)
	}
}

// delayFunc delays a call until condition returns true, for at most limit in real time.
type delayFunc func(limit time.Duration, condition func() bool)

func never() bool { return false }

// delayOf returns the function that delays a call. All delays together use at most half of the call's timeout.
func (o observer) delayOf(ctx context.Context, c *call) delayFunc {
	end := virtualtime.Real() + time.Minute
	if deadline, ok := ctx.Deadline(); ok {
		end = virtualtime.Real() + time.Until(deadline)/2
	}
	return func(limit time.Duration, condition func() bool) {
		c.answered() // a frozen clock must not run meanwhile
		defer c.resume(&o.bubble.Calls)
		o.bubble.AwaitReal(ctx, min(limit, end-virtualtime.Real()), condition)
	}
}

// spare records that a fault of the schedule is impossible.
func (c *Cluster) spare(fault string) {
	c.traffic.Add(diagnosis.Fact{Kind: diagnosis.Spared, Fault: fault})
}

// execution executes a request.
type execution func() (any, error)

// disturb executes a request, with the maintenance that its fault stands for, if any.
func (o observer) disturb(ctx context.Context, kind string, a faults.Access, execute execution) (response any, err error) {
	switch {
	case !o.settings.Schedule.Maintains():
		return execute()
	case kind == faults.NoSpaceStored && (a.Waits || !o.likeEtcd(context.Background(), o.client())):
		kind = faults.NoSpace
	}
	if a.Waits && kind != faults.NoSpace {
		// The request may wait for other clients, so it must not keep them out.
		if kind == faults.Restored {
			o.spare(kind)
			kind = ""
		}
		if _, err := o.disturb(ctx, kind, faults.Access{}, func() (any, error) { return nil, nil }); err != nil {
			return nil, err
		}
		return execute()
	}
	around := disturbances[kind]
	if around == nil {
		refused := o.injector.Gate.Pass(ctx, func() { response, err = execute() })
		return response, cmp.Or(refused, err)
	}
	defer o.bubble.Calls.Begin(vclock.CallTime)()
	if err := o.injector.Gate.Close(ctx); err != nil {
		return nil, err
	}
	defer o.injector.Gate.Open()
	// The maintenance must be completed even if the client gives up.
	lasting, cancel := context.WithTimeout(context.Background(), longestChange)
	defer cancel()
	if !o.hasLeader(lasting) {
		o.spare(kind)
		return execute()
	}
	return around(o, lasting, disturbed{ctx, a, execute})
}

// disturbed is a request around which maintenance is done.
type disturbed struct {
	ctx context.Context
	faults.Access
	execute execution
}

// disturbances contains the functions that execute a request amid maintenance. They ignore errors of the maintenance: then the test has caused
// faults of its own, such as an alarm, and the request is only disturbed less.
var disturbances = map[string]func(observer, context.Context, disturbed) (any, error){
	faults.Gap:           observer.leaveGap,
	faults.NoSpace:       observer.refuse,
	faults.NoSpaceStored: observer.storeAndRefuse,
	faults.Restored:      observer.undo,
	faults.LostLeader:    observer.loseLeader,
}

// leaveGap disconnects the watchers, executes the request, and compacts the history beyond its revision. Watchers can connect again afterwards.
func (o observer) leaveGap(ctx context.Context, r disturbed) (any, error) {
	o.breakWatches(ctx, faults.Gap)
	response, err := r.execute()
	// A compaction keeps its own revision, and a client may ask for the one after its request. So two more are needed.
	_ = o.writeElsewhere(ctx, 1)
	if deleted, err := o.client().Delete(ctx, elsewhere); err == nil {
		_, _ = o.client().Compact(ctx, deleted.Header.Revision)
	}
	_ = o.settle(ctx)
	return response, err
}

// loseLeader ends the watches as the loss of the leader can, lets another member lead, and executes the request before
// the watchers are back. Killing the leader would hit other clients in each run, because they choose their members.
func (o observer) loseLeader(ctx context.Context, r disturbed) (any, error) {
	o.breakWatches(ctx, faults.LostLeader)
	leader := o.agreedLeader(ctx)
	for _, m := range o.connected() {
		if m != leader && !m.blocked() && !m.view(ctx).Learner {
			_, _ = o.lead(ctx, m, verbs.Command{})
			break
		}
	}
	response, err := r.execute()
	_ = o.settle(ctx)
	return response, err
}

// elsewhere is the key of another application in the same cluster.
const elsewhere = "upkeep-explore"

// writeElsewhere raises the revision by n.
func (c *Cluster) writeElsewhere(ctx context.Context, n int) error {
	errs := make([]error, n)
	var puts sync.WaitGroup
	for i := range n {
		puts.Go(func() { _, errs[i] = c.client().Put(ctx, elsewhere, "") })
	}
	puts.Wait()
	return cmp.Or(errs...)
}

// refuse executes a request while NOSPACE is raised.
func (o observer) refuse(ctx context.Context, r disturbed) (any, error) {
	if r.Grows {
		lower := o.raiseNoSpace(ctx)
		defer lower()
	}
	return r.execute()
}

// storeAndRefuse treats a request as etcd treats the write that exceeds the quota.
func (o observer) storeAndRefuse(ctx context.Context, r disturbed) (any, error) {
	response, err := r.execute()
	if err != nil || !r.Grows {
		return response, err
	}
	lower := o.raiseNoSpace(ctx)
	lower()
	return nil, rpctypes.ErrGRPCNoSpace
}

// lostRevisions is how far the revision goes back in a scheduled restore. A test rarely makes that many changes afterwards.
const lostRevisions = 200

// undo executes a write, lets the watchers see it, and then restores a snapshot from before. The write gets no answer.
func (o observer) undo(ctx context.Context, r disturbed) (any, error) {
	if !r.Write {
		return r.execute()
	}
	select {
	case o.turn <- struct{}{}:
	default:
		o.spare(faults.Restored)
		return r.execute() // a command is running
	}
	endRush := o.bubble.Rush()
	path := ""
	finish := func() {
		_ = os.Remove(path) // the whole directory is deleted in the end
		<-o.turn
		endRush()
	}
	time.Sleep(time.Millisecond) // virtual time passes only when the calls outside of the gate have done their writes
	// A restore would undo what the test has done to the members.
	if leader := o.agreedLeader(ctx); leader != nil && !o.spoiled && !o.membersTouched {
		var err error
		if path, err = o.save(ctx, leader); err == nil && o.writeElsewhere(ctx, lostRevisions) == nil {
			_, _ = r.execute()
			time.Sleep(quietTime) // the watchers receive its events
			// Until their members end, clients could still get answers. The restore waits for this call, so it needs its own goroutine.
			o.injector.Gate.Shut.Store(true)
			go func() {
				defer finish()
				_ = o.killAll() // an error concerns files that are about to be deleted
				endRush()
				o.bubble.SleepReal(context.Background(), outageTime)
				endRush = o.bubble.Rush()
				said, err := o.restoreAll(context.Background(), path, 0)
				o.injector.Gate.Shut.Store(false)
				o.timeline.Note(history.ByCluster, "restored a snapshot from before this request: %s", cmp.Or(said, fmt.Sprint(err)))
			}()
			<-r.ctx.Done()
			return nil, raftnode.ErrTimeout
		}
	}
	finish()
	o.spare(faults.Restored)
	return r.execute()
}

// breakWatches disconnects the watchers. If a client does not read, its stream may still be open afterwards.
func (o observer) breakWatches(ctx context.Context, fault string) {
	o.injector.BreakWatches(fault, func(ended func() bool) { _ = o.wait(ctx, "", ended) })
}
