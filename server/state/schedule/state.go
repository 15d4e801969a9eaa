package schedule

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Errors for refused commands.
var (
	// ErrBusy is returned if another task is open.
	ErrBusy = errors.New("another member is under maintenance")
	// ErrPlainLog is returned if the log must be plain, so that it cannot contain commands of the schedule.
	ErrPlainLog = errors.New("the log may contain only entries that etcd understands")
	// ErrPaused is returned if maintenance is paused.
	ErrPaused = errors.New("maintenance is paused; " + cmdline.Ctl("maintenance resume") + " lets it go on")
	// ErrStale is returned if another task has begun since the proposer read the schedule.
	ErrStale = errors.New("the schedule has changed since the task was planned")
	// ErrNotOpen is returned if the task or run is not open, or if another process executes the task.
	ErrNotOpen = errors.New("the task or run is no longer open")
	// ErrTooManyRuns is returned if maxOpenRuns requested runs are already open.
	ErrTooManyRuns = errors.New("too many runs are already open")
	// ErrTooManyLimits is returned if there are already maxLimits limits.
	ErrTooManyLimits = fmt.Errorf("there are %d limits already: remove some, or limit a shorter prefix", maxLimits)
	// ErrNoLimit is returned for the removal of a limit that does not exist.
	ErrNoLimit = errors.New("there is no such limit; " + cmdline.Ctl("limit") + " shows all")
	// ErrUnknownCommand is returned for a malformed command, or one of a newer version.
	ErrUnknownCommand = errors.New("unknown maintenance command")
)

const (
	maxEvents = 1000
	// maxOpenRuns is the maximum number of open runs, and maxEndedRuns the number of ended runs to keep.
	maxOpenRuns  = 16
	maxEndedRuns = 32
	// maxOutcomes is the number of outcomes to keep. There is an outcome for each member and kind of task. Without a limit, the outcomes of
	// former members would accumulate.
	maxOutcomes = 256
)

// State is the schedule as this member has applied it. Only the apply goroutine changes it. Any goroutine may read it.
type State struct {
	// now points to the current schedule. The schedule itself is never modified: each command creates a new one. It is
	// written with mu held, and read without, because each write and each commit asks for the quota.
	now atomic.Pointer[schedulepb.State]
	mu  struct {
		sync.RWMutex
		events  []*schedulepb.Event // in ascending order, at most maxEvents
		changed chan struct{}
	}
}

// New returns an empty schedule.
func New() *State {
	s := &State{}
	s.now.Store(&schedulepb.State{})
	s.mu.changed = make(chan struct{})
	return s
}

// Load replaces the schedule with the one in the database.
func (s *State) Load(view *backend.View) error {
	now := &schedulepb.State{}
	var events []*schedulepb.Event
	start, end := schema.KeyRange(schema.UpkeepMaintenanceState)
	err := view.ScanBucket(schema.Upkeep, start, end, func(_, v []byte) error {
		return now.UnmarshalVT(v)
	})
	if err != nil {
		return fmt.Errorf("bucket upkeep: read the maintenance schedule: %w", err)
	}
	start, end = schema.NumberedRange(schema.UpkeepMaintenanceEvents)
	err = view.ScanBucket(schema.Upkeep, start, end, func(k, v []byte) error {
		e := &schedulepb.Event{}
		events = append(events, e)
		return e.UnmarshalVT(v)
	})
	if err != nil {
		return fmt.Errorf("bucket upkeep: read the maintenance events: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(now, events)
	return nil
}

// Adopt replaces the schedule with that of draft, which must not be used afterwards.
func (s *State) Adopt(draft *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(draft.Now(), draft.mu.events)
}

func (s *State) setLocked(now *schedulepb.State, events []*schedulepb.Event) {
	s.now.Store(now)
	s.mu.events = events
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

// Now returns the current schedule. The caller must not modify it.
func (s *State) Now() *schedulepb.State { return s.now.Load() }

// Changed returns a channel that is closed at the next change. To miss no change, call Changed before Now.
func (s *State) Changed() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.changed
}

// Events returns the stored events after the given sequence number, oldest first. The caller must not modify them.
func (s *State) Events(after uint64) []*schedulepb.Event {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at, _ := slices.BinarySearchFunc(s.mu.events, after+1, func(e *schedulepb.Event, seq uint64) int {
		return int(int64(e.Sequence) - int64(seq))
	})
	return slices.Clone(s.mu.events[at:])
}

// Batch collects the writes of one command. *backend.Batch implements it.
type Batch interface {
	Put(bucket schema.Bucket, key, value []byte)
	Delete(bucket schema.Bucket, key []byte)
}

// Apply applies one command. It returns the task, run or limit that the command has created or changed, if any.
func (s *State) Apply(batch Batch, c *schedulepb.Command) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := &change{State: proto.CloneOf(s.Now()), time: c.Time}
	value, err := next.apply(c)
	if err != nil {
		return nil, err
	}
	events := s.mu.events
	if c.GetRepair() != nil { // the events are those of the replaced schedule
		for _, e := range events {
			batch.Delete(schema.Upkeep, eventKey(e.Sequence))
		}
		events = nil
	}
	for _, e := range next.events {
		if next.renews {
			if at := renew(events, e); at >= 0 {
				batch.Delete(schema.Upkeep, eventKey(events[at].Sequence))
				events = slices.Delete(slices.Clone(events), at, at+1) // clone, because readers may use the old slice
			}
		}
		batch.Put(schema.Upkeep, eventKey(e.Sequence), encode(e))
		events = append(events, e)
	}
	for len(events) > maxEvents {
		at := evicted(events)
		batch.Delete(schema.Upkeep, eventKey(events[at].Sequence))
		events = slices.Concat(events[:at], events[at+1:])
	}
	batch.Put(schema.Upkeep, []byte(schema.UpkeepMaintenanceState), encode(next.State))
	s.setLocked(next.State, events)
	return value, nil
}

func eventKey(sequence uint64) []byte {
	return schema.Numbered(schema.UpkeepMaintenanceEvents, sequence)
}

func encode(m interface{ MarshalVT() ([]byte, error) }) []byte {
	// Encoding fails only for invalid UTF-8, and all strings come from a decoded message.
	data, _ := m.MarshalVT()
	return data
}

// change contains the new schedule and the new events while a command is being applied.
type change struct {
	*schedulepb.State
	time   int64
	events []*schedulepb.Event
	renews bool // the event replaces an earlier, equal one; see renew
}

func (c *change) apply(command *schedulepb.Command) (any, error) {
	switch a := command.Action.(type) {
	case *schedulepb.Command_Begin:
		return c.begin(a.Begin)
	case *schedulepb.Command_Progress:
		return nil, c.progress(a.Progress)
	case *schedulepb.Command_Finish:
		return nil, c.finish(a.Finish)
	case *schedulepb.Command_SetPolicy:
		c.setPolicy(a.SetPolicy)
		return nil, nil
	case *schedulepb.Command_SetPause:
		c.setPause(a.SetPause)
		return nil, nil
	case *schedulepb.Command_OpenRun:
		return c.openRun(a.OpenRun.GetRun())
	case *schedulepb.Command_EndRun:
		return nil, c.endRun(a.EndRun)
	case *schedulepb.Command_Note:
		return nil, c.note(a.Note.GetEvent())
	case *schedulepb.Command_SetLimit:
		return c.setLimit(a.SetLimit)
	case *schedulepb.Command_Repair:
		return nil, c.repair(a.Repair)
	}
	return nil, ErrUnknownCommand
}

// event records e with the next sequence number and the time of the command.
func (c *change) event(e *schedulepb.Event) {
	c.EventSequence++
	e.Sequence, e.Time = c.EventSequence, c.time
	c.events = append(c.events, e)
}
