package schedule

import (
	"errors"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Frequent tasks displace only tasks of the same kind and with the same result.
func TestRareEventsStay(t *testing.T) {
	s := open(t)
	execute := func(kind schedulepb.Kind, result schedulepb.Outcome_Result) {
		begin := &schedulepb.Begin{Task: &schedulepb.Task{Kind: kind, Member: 1}}
		finish := &schedulepb.Finish{Task: s.Now().TaskSequence + 1, Outcome: &schedulepb.Outcome{Result: result}}
		err := errors.Join(
			s.apply(&schedulepb.Command{Action: &schedulepb.Command_Begin{Begin: begin}}),
			s.apply(&schedulepb.Command{Action: &schedulepb.Command_Finish{Finish: finish}}))
		if err != nil {
			t.Fatal(err)
		}
	}
	execute(schedulepb.Kind_DEFRAG, schedulepb.Outcome_DONE)
	execute(schedulepb.Kind_BACKUP, schedulepb.Outcome_FAILED)
	for range maxEvents / 2 {
		execute(schedulepb.Kind_BACKUP, schedulepb.Outcome_DONE)
		execute(schedulepb.Kind_DEFRAG, schedulepb.Outcome_FAILED)
	}
	s.reopen()
	events := s.Events(0)
	if len(events) != maxEvents || events[3].Sequence != 4 || events[4].Sequence < maxEvents {
		t.Errorf("%d events are left, beginning with %v", len(events), events[:5])
	}
}
