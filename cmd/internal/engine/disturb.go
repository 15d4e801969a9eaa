package engine

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// A schedule can do maintenance around one request. None of it loses an acknowledged write or outlasts the request, so a correct program
// still passes its ordinary tests.

// execution executes a request.
type execution func() (any, error)

// disturb executes a request, with the maintenance that its fault stands for, if any.
func (o observer) disturb(ctx context.Context, kind string, a faults.Access, execute execution) (response any, err error) {
	switch {
	case !o.settings.Schedule.Maintains():
		return execute()
	case kind == faults.NoSpaceStored && (!o.settings.LikeEtcd || a.Waits):
		kind = faults.NoSpace
	}
	if a.Waits && kind != faults.NoSpace {
		// The request may wait for other clients, so it must not keep them out.
		if kind != faults.Gap {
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
}

// leaveGap disconnects the watchers, executes the request, and compacts the history beyond its revision. Watchers can connect again afterwards.
func (o observer) leaveGap(ctx context.Context, r disturbed) (any, error) {
	o.breakWatches(ctx)
	response, err := r.execute()
	// A compaction keeps its own revision, and a client may ask for the one after its request. So two more are needed.
	_ = o.writeElsewhere(ctx, 1)
	if deleted, err := o.client().Delete(ctx, elsewhere); err == nil {
		_, _ = o.client().Compact(ctx, deleted.Header.Revision)
	}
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

// duringAlarm raises NOSPACE, calls f, and lowers the alarm. If an alarm is already raised, it only calls f.
func (o observer) duringAlarm(ctx context.Context, f func()) {
	if leader := o.agreedLeader(ctx); leader != nil && len(leader.glance(ctx).Alarms) == 0 {
		set := func(action pb.AlarmRequest_AlarmAction) {
			request := &pb.AlarmRequest{Action: action, MemberID: leader.glance(ctx).ID, Alarm: pb.AlarmType_NOSPACE}
			_, _ = pb.NewMaintenanceClient(o.client().ActiveConnection()).Alarm(ctx, request)
			_ = o.settle(ctx)
		}
		set(pb.AlarmRequest_ACTIVATE)
		defer set(pb.AlarmRequest_DEACTIVATE)
	}
	f()
}

// refuse executes a request while NOSPACE is raised.
func (o observer) refuse(ctx context.Context, r disturbed) (response any, err error) {
	if !r.Grows {
		return r.execute()
	}
	o.duringAlarm(ctx, func() { response, err = r.execute() })
	return response, err
}

// storeAndRefuse treats a request as etcd treats the write that exceeds the quota.
func (o observer) storeAndRefuse(ctx context.Context, r disturbed) (any, error) {
	response, err := r.execute()
	if err != nil || !r.Grows {
		return response, err
	}
	o.duringAlarm(ctx, func() {})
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
			time.Sleep(time.Millisecond) // the watchers receive its events
			// Until their members end, clients could still get answers. The restore waits for this call, so it needs its own goroutine.
			o.injector.Gate.Shut.Store(true)
			go func() {
				defer finish()
				said, err := o.restoreAll(context.Background(), path, 0)
				o.injector.Gate.Shut.Store(false)
				o.timeline.Note(history.ByCluster, "restored a snapshot from before this request: %s", cmp.Or(said, fmt.Sprint(err)))
			}()
			<-r.ctx.Done()
			return nil, raftnode.ErrTimeout
		}
	}
	finish()
	return r.execute()
}

// breakWatches disconnects the watchers. If a client does not read, its stream may still be open afterwards.
func (o observer) breakWatches(ctx context.Context) {
	o.injector.BreakWatches(func(ended func() bool) { _ = o.wait(ctx, "", ended) })
}
