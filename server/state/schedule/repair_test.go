package schedule

import (
	"errors"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

func TestRepairChangesOnlySchedulesThatAreBehind(t *testing.T) {
	sound, empty := NewMemory(&schedulepb.State{EventSequence: 4, TaskSequence: 2}), NewMemory(&schedulepb.State{})
	repair := &schedulepb.Command{Action: &schedulepb.Command_Repair{Repair: sound.Now()}}
	pause := &schedulepb.Command{Action: &schedulepb.Command_SetPause{SetPause: &schedulepb.SetPause{Paused: true}}}
	if _, err := sound.Propose(t.Context(), pause); err != nil {
		t.Fatal(err)
	}
	if _, err := sound.Propose(t.Context(), repair); !errors.Is(err, ErrStale) || sound.Now().Paused == nil {
		t.Errorf("a late repair has returned %v, and left %v", err, sound.Now())
	}
	if _, err := empty.Propose(t.Context(), repair); err != nil || empty.Now().TaskSequence != 2 {
		t.Errorf("the repair has returned %v, and left %v", err, empty.Now())
	}
}
