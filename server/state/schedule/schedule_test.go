package schedule

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// store is a schedule with its database.
type store struct {
	*State
	t     *testing.T
	path  string
	db    *backend.Backend
	index uint64
}

func open(t *testing.T) *store {
	s := &store{t: t, path: filepath.Join(t.TempDir(), "db")}
	s.reopen()
	t.Cleanup(func() { s.db.Close() })
	return s
}

// reopen simulates a restart of the member.
func (s *store) reopen() {
	s.t.Helper()
	if s.db != nil {
		if err := s.db.Close(); err != nil {
			s.t.Fatal(err)
		}
	}
	var err error
	if s.db, err = backend.Open(backend.Config{Path: s.path, NoSync: true}); err != nil {
		s.t.Fatal(err)
	}
	s.State = New()
	view := s.db.View()
	defer view.Close()
	if err := s.Load(view); err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) apply(c *schedulepb.Command) error {
	s.t.Helper()
	s.index++
	batch := s.db.Begin()
	_, err := s.Apply(batch, c)
	batch.Commit(s.index, 1)
	if problem := s.valid(); problem != "" {
		s.t.Fatalf("after %v: %s", c, problem)
	}
	return err
}

// valid describes the first broken invariant of the schedule, or returns "".
func (s *State) valid() string {
	now, events := s.Now(), s.Events(0)
	if now.Open != nil && now.Open.Sequence != now.TaskSequence {
		return fmt.Sprintf("task %d is open, but the newest task is %d", now.Open.Sequence, now.TaskSequence)
	}
	if len(events) > maxEvents {
		return fmt.Sprintf("%d events are stored, more than the maximum", len(events))
	}
	last := uint64(0)
	for _, e := range events {
		if e.Sequence <= last || e.Sequence > now.EventSequence {
			return fmt.Sprintf("event %d follows event %d", e.Sequence, last)
		}
		last = e.Sequence
	}
	if last != now.EventSequence {
		return fmt.Sprintf("the last event is %d, but the event sequence is at %d", last, now.EventSequence)
	}
	running := uint64(0)
	for _, e := range events {
		switch e.Type {
		case schedulepb.Event_BEGUN:
			if running != 0 {
				return fmt.Sprintf("task %d began while %d was open", e.Task, running)
			}
			running = e.Task
		case schedulepb.Event_ENDED:
			running = 0
		}
	}
	if len(events) < maxEvents && running != now.Open.GetSequence() {
		return fmt.Sprintf("task %d is open according to the events, and task %d according to the schedule", running, now.Open.GetSequence())
	}
	openRuns, ended := 0, 0
	for _, r := range now.Runs {
		if r.State == schedulepb.Run_OPEN {
			openRuns++
			if now.Paused != nil {
				return fmt.Sprintf("run %d is open during a pause", r.Id)
			}
		} else {
			ended++
		}
	}
	if openRuns > maxOpenRuns || ended > maxEndedRuns || len(now.Outcomes) > maxOutcomes {
		return fmt.Sprintf("more than the maximum is stored: %d open runs, %d ended runs or %d outcomes", openRuns, ended, len(now.Outcomes))
	}
	for i, o := range now.Outcomes {
		if slices.ContainsFunc(now.Outcomes[:i], func(p *schedulepb.Outcome) bool { return p.Kind == o.Kind && p.Member == o.Member }) {
			return fmt.Sprintf("two outcomes of %v on %d", o.Kind, o.Member)
		}
	}
	return ""
}

// TestScripts runs the scripts in testdata. Each input line of `apply` is one command in text form; the output is "ok" or the
// error. `state` shows the schedule, `events` shows the events after a sequence number, and `restart` reopens the database.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := open(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.t = t
			var out strings.Builder
			switch d.Cmd {
			case "apply":
				for line := range strings.Lines(d.Input) {
					c := &schedulepb.Command{}
					if err := prototext.Unmarshal([]byte(line), c); err != nil {
						d.Fatalf(t, "%q: %v", line, err)
					}
					if err := s.apply(c); err != nil {
						fmt.Fprintln(&out, "refused:", cmdline.Plain(err.Error()))
					} else {
						fmt.Fprintln(&out, "ok")
					}
				}
			case "restart":
				before := s.Now()
				s.reopen()
				if !proto.Equal(before, s.Now()) {
					d.Fatalf(t, "before the restart:\n%v\nafter it:\n%v", before, s.Now())
				}
			case "state":
				return text(s.Now())
			case "events":
				var after uint64
				if d.HasArg("after") {
					d.ScanArgs(t, "after", &after)
				}
				for _, e := range s.Events(after) {
					out.WriteString(text(e))
				}
			default:
				d.Fatalf(t, "unknown command %q, expected apply, restart, state or events", d.Cmd)
			}
			return out.String()
		})
	})
}

// text formats a message as text, with one top-level field per line. It normalizes the spaces, which prototext varies from build to build.
func text(m proto.Message) string {
	var out strings.Builder
	depth := 0
	for line := range strings.Lines(prototext.MarshalOptions{Multiline: true, Indent: " "}.Format(m)) {
		line = strings.Join(strings.Fields(line), " ")
		if strings.HasSuffix(line, "}") {
			depth--
		}
		out.WriteString(line)
		if strings.HasSuffix(line, "{") {
			depth++
		}
		if depth == 0 {
			out.WriteByte('\n')
		} else {
			out.WriteByte(' ')
		}
	}
	return out.String()
}

// TestRandomCommands applies random commands. The invariants must hold after each of them, and a restart must not change the schedule.
func TestRandomCommands(t *testing.T) {
	for seed := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := open(t)
		for i := range 4000 {
			_ = s.apply(random(rng, s.Now(), int64(i)))
			if rng.IntN(300) == 0 {
				before, events := s.Now(), s.Events(0)
				s.reopen()
				if !proto.Equal(before, s.Now()) || len(events) != len(s.Events(0)) {
					t.Fatalf("seed %d: a restart after command %d changed the schedule", seed, i)
				}
			}
		}
		if s.Now().TaskSequence < 100 || s.Now().EventSequence <= maxEvents {
			t.Errorf("seed %d: only %d tasks and %d events, too few for this test", seed, s.Now().TaskSequence, s.Now().EventSequence)
		}
	}
}

func random(rng *rand.Rand, now *schedulepb.State, time int64) *schedulepb.Command {
	near := func(n uint64) uint64 { return n + uint64(rng.IntN(3)) - min(n, 1) }
	c := &schedulepb.Command{Time: time}
	switch rng.IntN(9) {
	case 0, 1, 2:
		c.Action = &schedulepb.Command_Begin{Begin: &schedulepb.Begin{
			Task: &schedulepb.Task{
				Kind: schedulepb.Kind(rng.IntN(4)), Member: uint64(rng.IntN(4)), Call: uint64(rng.IntN(2)),
				Run: uint64(rng.IntN(2)) * near(now.RunSequence),
			},
			AfterTask: uint64(rng.IntN(2)) * (now.TaskSequence + uint64(rng.IntN(2))),
		}}
	case 3:
		c.Action = &schedulepb.Command_Progress{Progress: &schedulepb.Progress{
			Task: near(now.TaskSequence), Incarnation: 1 + uint64(rng.IntN(2)), Phase: "copying",
		}}
	case 4, 5:
		c.Action = &schedulepb.Command_Finish{Finish: &schedulepb.Finish{
			Task: near(now.TaskSequence), Outcome: &schedulepb.Outcome{Result: schedulepb.Outcome_Result(rng.IntN(6))},
		}}
	case 6:
		c.Action = &schedulepb.Command_OpenRun{OpenRun: &schedulepb.OpenRun{Run: &schedulepb.Run{Kind: schedulepb.Kind_DEFRAG}}}
		if rng.IntN(2) == 0 {
			c.Action = &schedulepb.Command_EndRun{EndRun: &schedulepb.EndRun{
				Run: near(now.RunSequence), State: schedulepb.Run_State(rng.IntN(3)),
			}}
		}
	case 7:
		c.Action = &schedulepb.Command_Note{Note: &schedulepb.Note{Event: &schedulepb.Event{
			Type: []schedulepb.Event_Type{schedulepb.Event_NOTE, schedulepb.Event_WAITING, schedulepb.Event_IDLE, schedulepb.Event_COMPACTED}[rng.IntN(4)],
			Kind: schedulepb.Kind_DEFRAG, Member: uint64(rng.IntN(4)),
		}}}
	default:
		c.Action = &schedulepb.Command_SetPause{SetPause: &schedulepb.SetPause{Paused: rng.IntN(3) == 0}}
	}
	return c
}

// TestLaterFieldsAreKept checks that a member preserves fields of the schedule that only later releases know. In
// the same way, earlier releases preserve limits.
func TestLaterFieldsAreKept(t *testing.T) {
	s := open(t)
	later := protowire.AppendVarint(protowire.AppendTag(nil, 9999, protowire.VarintType), 7)
	state := &schedulepb.State{TaskSequence: 3}
	state.ProtoReflect().SetUnknown(later)
	batch := s.db.Begin()
	batch.Put(schema.Upkeep, []byte(schema.UpkeepMaintenanceState), encode(state))
	s.index++
	batch.Commit(s.index, 1)
	s.reopen()
	if err := s.apply(&schedulepb.Command{Action: &schedulepb.Command_SetPause{SetPause: &schedulepb.SetPause{Paused: true}}}); err != nil {
		t.Fatal(err)
	}
	s.reopen()
	if got := s.Now().ProtoReflect().GetUnknown(); !bytes.Equal(got, later) {
		t.Errorf("unknown fields after a command and a restart: %x, want %x", got, later)
	}
	if err := s.apply(&schedulepb.Command{}); !errors.Is(err, ErrUnknownCommand) {
		t.Errorf("command of a later release: got %v, want ErrUnknownCommand", err)
	}
}
