package engine

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// A schedule can do maintenance around one request. None of it loses an acknowledged write or outlasts the request, so a correct program
// still passes its ordinary tests.

// gate lets the maintenance of a schedule run while no other request of a client does.
type gate struct {
	create sync.Once     // the channel must be made in the bubble
	turn   chan struct{} // used as a mutex, because virtual time stands still while a goroutine waits for a sync.Mutex
	inside atomic.Int64
	shut   atomic.Bool // set while a restore replaces the members
}

func (g *gate) lock(ctx context.Context) error {
	g.create.Do(func() { g.turn = make(chan struct{}, 1) })
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	for g.shut.Load() {
		if routine.Sleep(ctx, firstLook) != nil {
			g.open()
			return ctx.Err()
		}
	}
	return nil
}

// pass runs f as soon as the gate is open.
func (g *gate) pass(ctx context.Context, f func()) error {
	if err := g.lock(ctx); err != nil {
		return err
	}
	g.inside.Add(1)
	defer g.inside.Add(-1)
	g.open()
	f()
	return nil
}

// close closes the gate, and waits until all functions that have passed it have returned.
func (g *gate) close(ctx context.Context) error {
	if err := g.lock(ctx); err != nil {
		return err
	}
	for g.inside.Load() > 0 {
		if routine.Sleep(ctx, time.Millisecond) != nil {
			g.open()
			return ctx.Err()
		}
	}
	return nil
}

func (g *gate) open() { <-g.turn }

// execution executes a request.
type execution func() (any, error)

// disturb executes a request, with the maintenance that its fault stands for, if any.
func (o observer) disturb(ctx context.Context, kind string, a access, execute execution) (response any, err error) {
	switch {
	case !o.settings.Schedule.maintains():
		return execute()
	case kind == NoSpaceStored && (!o.settings.LikeEtcd || a.waits):
		kind = NoSpace
	}
	if a.waits && kind != NoSpace {
		// The request may wait for other clients, so it must not keep them out.
		if kind != Gap {
			kind = ""
		}
		if _, err := o.disturb(ctx, kind, access{}, func() (any, error) { return nil, nil }); err != nil {
			return nil, err
		}
		return execute()
	}
	around := disturbances[kind]
	if around == nil {
		refused := o.gate.pass(ctx, func() { response, err = execute() })
		return response, cmp.Or(refused, err)
	}
	defer o.bubble.calls.begin(callTime)()
	if err := o.gate.close(ctx); err != nil {
		return nil, err
	}
	defer o.gate.open()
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
	access
	execute execution
}

// disturbances contains the functions that execute a request amid maintenance. They ignore errors of the maintenance: then the test has caused
// faults of its own, such as an alarm, and the request is only disturbed less.
var disturbances = map[string]func(observer, context.Context, disturbed) (any, error){
	Gap:           observer.leaveGap,
	NoSpace:       observer.refuse,
	NoSpaceStored: observer.storeAndRefuse,
	Restored:      observer.undo,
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
	if !r.grows {
		return r.execute()
	}
	o.duringAlarm(ctx, func() { response, err = r.execute() })
	return response, err
}

// storeAndRefuse treats a request as etcd treats the write that exceeds the quota.
func (o observer) storeAndRefuse(ctx context.Context, r disturbed) (any, error) {
	response, err := r.execute()
	if err != nil || !r.grows {
		return response, err
	}
	o.duringAlarm(ctx, func() {})
	return nil, rpctypes.ErrGRPCNoSpace
}

// lostRevisions is how far the revision goes back in a scheduled restore. A test rarely makes that many changes afterwards.
const lostRevisions = 200

// undo executes a write, lets the watchers see it, and then restores a snapshot from before. The write gets no answer.
func (o observer) undo(ctx context.Context, r disturbed) (any, error) {
	if !r.write {
		return r.execute()
	}
	select {
	case o.turn <- struct{}{}:
	default:
		return r.execute() // a command is running
	}
	o.bubble.tasks.Add(1)
	path := ""
	finish := func() {
		_ = os.Remove(path) // the whole directory is deleted in the end
		<-o.turn
		o.bubble.tasks.Add(-1)
		o.bubble.wakeUp()
	}
	time.Sleep(time.Millisecond) // virtual time passes only when the calls outside of the gate have done their writes
	// A restore would undo what the test has done to the members.
	if leader := o.agreedLeader(ctx); leader != nil && !o.spoiled && !o.chronicle.membersTouched {
		var err error
		if path, err = o.save(ctx, leader); err == nil && o.writeElsewhere(ctx, lostRevisions) == nil {
			_, _ = r.execute()
			time.Sleep(time.Millisecond) // the watchers receive its events
			// Until their members end, clients could still get answers. The restore waits for this call, so it needs its own goroutine.
			o.gate.shut.Store(true)
			go func() {
				defer finish()
				said, err := o.restoreAll(context.Background(), path, 0)
				o.gate.shut.Store(false)
				o.timeline.note(byCluster, "restored a snapshot from before this request: %s", cmp.Or(said, fmt.Sprint(err)))
			}()
			<-r.ctx.Done()
			return nil, raftnode.ErrTimeout
		}
	}
	finish()
	return r.execute()
}
