package schedule

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Compare orders schedules by the length of their histories. No command makes a history shorter, so a member whose
// schedule is behind another one at the same log index has lost a part of it.
func Compare(a, b *schedulepb.State) int {
	return cmp.Or(cmp.Compare(a.GetEventSequence(), b.GetEventSequence()),
		cmp.Compare(a.GetTaskSequence(), b.GetTaskSequence()), cmp.Compare(a.GetRunSequence(), b.GetRunSequence()))
}

// repair adopts the schedule that another member had before this command, unless the own one has come as far. So the
// command never changes a sound member, however late it arrives. The events are not copied.
func (c *change) repair(other *schedulepb.State) error {
	if Compare(c.State, other) >= 0 {
		return ErrStale
	}
	c.State = proto.CloneOf(other)
	return nil
}
