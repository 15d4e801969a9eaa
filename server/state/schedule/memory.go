package schedule

import (
	"context"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Memory is a schedule that is not replicated and not stored. It exists only in this process, and
// commands are applied as soon as they are proposed.
type Memory struct{ *State }

// NewMemory returns a schedule with the policy, the pause, the latest outcomes and the sequence numbers of another
// schedule. It has no open task, no runs and no events.
func NewMemory(from *schedulepb.State) Memory {
	s := New()
	s.now.Store(&schedulepb.State{
		TaskSequence: from.TaskSequence, RunSequence: from.RunSequence, EventSequence: from.EventSequence,
		Policy: from.Policy, Paused: from.Paused, Outcomes: from.Outcomes,
	})
	return Memory{s}
}

// Propose applies a command immediately.
func (m Memory) Propose(_ context.Context, c *schedulepb.Command) (any, error) {
	return m.Apply(nowhere{}, c)
}

// nowhere is a Batch that discards all writes.
type nowhere struct{}

func (nowhere) Put(schema.Bucket, []byte, []byte) {}
func (nowhere) Delete(schema.Bucket, []byte)      {}
