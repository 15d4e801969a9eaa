package simulation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/weekly"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// maxStatusAge is the maximum age of a status report. The leader uses these reports to decide whether a task can begin.
const maxStatusAge = 5 * time.Second

// overseer receives every maintenance event, and checks that the reported step was allowed at that time.
type overseer struct {
	t          *testing.T
	c          *cluster.Cluster
	open       weekly.Window
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
	// onBackup is called after each backup, while mu is held.
	onBackup func() error

	mu      sync.Mutex
	down    map[*cluster.Member]time.Time // the members that are stopped or cut off, and since when
	events  map[uint64]*schedulepb.Event
	task    *schedulepb.Event            // the BEGUN event of the task in progress
	defrags map[uint64]*schedulepb.Event // by member: the last scheduled defragmentation that was completed
	done    map[schedulepb.Kind]int      // number of completed tasks
}

// oversee starts an overseer, which stops at the latest with the run.
func oversee(r *run, onBackup func() error) *overseer {
	open, err := weekly.Parse(defragWindow)
	r.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	o := &overseer{
		t: r.t, c: r.c, open: open, cancel: cancel, onBackup: onBackup, down: map[*cluster.Member]time.Time{},
		events: map[uint64]*schedulepb.Event{}, defrags: map[uint64]*schedulepb.Event{}, done: map[schedulepb.Kind]int{},
	}
	for _, m := range r.c.Members() {
		client := m.NewClient()
		connect := func() upkeeppb.UpkeepClient { return upkeeppb.NewUpkeepClient(client.ActiveConnection()) }
		o.goroutines.Go(func() { o.follow(ctx, m, connect) })
	}
	r.t.Cleanup(o.stop) // runs before the cleanups that close the clients
	return o
}

func (o *overseer) stop() {
	o.cancel()
	o.goroutines.Wait()
}

// follow reads all events from one member, as soon as the member has applied them.
func (o *overseer) follow(ctx context.Context, m *cluster.Member, connect func() upkeeppb.UpkeepClient) {
	after := uint64(0)
	for ; ctx.Err() == nil; _ = routine.Sleep(ctx, time.Second) {
		history, err := connect().History(ctx, &upkeeppb.HistoryRequest{})
		if err != nil {
			continue
		}
		for _, e := range history.Events {
			if e.Sequence > after {
				after = e.Sequence
				o.observe(m, e)
			}
		}
		stream, err := connect().Follow(ctx, &upkeeppb.FollowRequest{AfterEvent: after})
		for err == nil {
			var resp *upkeeppb.FollowResponse
			if resp, err = stream.Recv(); err == nil && resp.Event != nil {
				after = resp.Event.Sequence
				o.observe(m, resp.Event)
			}
		}
	}
}

// observe handles an event that a member reports. It checks the event when the first member reports it. The other
// members must report the same event.
func (o *overseer) observe(m *cluster.Member, e *schedulepb.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if known := o.events[e.Sequence]; known != nil {
		if known.String() != e.String() {
			o.blame(e, "%s reports it as %v", m.Name, known)
		}
		return
	}
	o.events[e.Sequence] = e
	switch e.Type {
	case schedulepb.Event_BEGUN:
		o.begun(e)
	case schedulepb.Event_ENDED:
		o.ended(e)
	}
}

func (o *overseer) blame(e *schedulepb.Event, format string, args ...any) {
	o.t.Errorf("%s %s %s on %s (%s): %s", timeOfDay(time.Unix(0, e.Time)), e.Type, e.Kind, o.name(e.Member), e.Reason,
		fmt.Sprintf(format, args...))
}

func (o *overseer) name(id uint64) string {
	for _, m := range o.c.Members() {
		if s := m.Server(); s != nil && s.ID() == id {
			return m.Name
		}
	}
	return fmt.Sprintf("%x", id)
}

// begun checks whether a task was allowed to begin.
func (o *overseer) begun(e *schedulepb.Event) {
	at := time.Unix(0, e.Time)
	if o.task != nil {
		o.blame(e, "task %d was open on %s", o.task.Task, o.name(o.task.Member))
	}
	o.task = e
	// For a backup, only the member that takes it must be running.
	for m, since := range o.down {
		own := m.Server() != nil && m.Server().ID() == e.Member
		if since.Add(maxStatusAge).Before(at) && (e.Kind != schedulepb.Kind_BACKUP || own) {
			o.blame(e, "%s has been down since %s", m.Name, timeOfDay(since))
		}
	}
	if e.Kind != schedulepb.Kind_DEFRAG || e.Run != 0 || makesRoom(e) {
		return
	}
	if !o.open.Open(at) {
		o.blame(e, "it is outside of the schedule %s", o.open)
	}
	if last := o.defrags[e.Member]; last != nil && at.Sub(time.Unix(0, last.Time)) < defragInterval {
		o.blame(e, "the last one ended at %s", timeOfDay(time.Unix(0, last.Time)))
	}
	o.leaderLast(e, at)
}

// makesRoom reports whether a defragmentation prevents or ends NOSPACE. The interval and the window do not apply then.
func makesRoom(e *schedulepb.Event) bool {
	return strings.HasPrefix(e.Reason, "NOSPACE") || strings.HasPrefix(e.Reason, "the quota of ")
}

// leaderLast checks that when the leader is defragmented, no other member still needs a defragmentation.
func (o *overseer) leaderLast(e *schedulepb.Event, at time.Time) {
	for _, m := range o.c.Members() {
		s := m.Server()
		if s == nil || s.Leader() != e.Member {
			return // another member is defragmented, or the members do not agree on the leader
		}
	}
	for _, m := range o.c.Members() {
		s := m.Server()
		last := o.defrags[s.ID()]
		if s.ID() == e.Member || last != nil && at.Sub(time.Unix(0, last.Time)) < defragInterval {
			continue
		}
		sizes := s.Figures()
		free := sizes.File - sizes.InUse
		// The leader may have used slightly older sizes for its decision. To allow for that, these limits are well
		// above those of defragRule.
		if free > 3<<20 && free*100 > 55*sizes.File && at.Sub(o.lastTry(s.ID())) > 24*time.Hour {
			o.blame(e, "it is the leader, but %s, with %d of %d bytes free, has not been defragmented yet", m.Name, free, sizes.File)
		}
	}
}

// lastTry returns the time at which the last unsuccessful task on a member ended.
func (o *overseer) lastTry(member uint64) time.Time {
	var last time.Time
	for _, e := range o.events {
		if e.Type == schedulepb.Event_ENDED && e.Member == member && e.Outcome.Result != schedulepb.Outcome_DONE {
			if at := time.Unix(0, e.Time); at.After(last) {
				last = at
			}
		}
	}
	return last
}

func (o *overseer) ended(e *schedulepb.Event) {
	if o.task == nil || o.task.Task != e.Task {
		o.blame(e, "task %d was not open", e.Task)
	}
	o.task = nil
	if e.Outcome.Result != schedulepb.Outcome_DONE {
		return
	}
	o.done[e.Kind]++
	switch e.Kind {
	case schedulepb.Kind_DEFRAG:
		o.defrags[e.Member] = e
	case schedulepb.Kind_BACKUP:
		if err := o.onBackup(); err != nil {
			o.blame(e, "%v", err)
		}
	}
}

// setDown records whether a member is down, that is, whether the test has stopped it or cut it off.
func (o *overseer) setDown(m *cluster.Member, down bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.down, m)
	if down {
		o.down[m] = time.Now()
	}
}

// expectDone checks that at least the given number of tasks of each kind was completed. Call it after stop.
func (o *overseer) expectDone(least map[schedulepb.Kind]int) {
	for kind, want := range least {
		if got := o.done[kind]; got < want {
			o.t.Errorf("%s was done %d times, want at least %d:\n%s", kind, got, want, o.c.EventLines(o.c.Events(0)))
		}
	}
}
