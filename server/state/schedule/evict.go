package schedule

import (
	"slices"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// eventClass contains events that say the same, such as the starts and the ends of successful backups.
type eventClass struct {
	kind   schedulepb.Kind
	of     schedulepb.Event_Type
	result schedulepb.Outcome_Result
}

// evicted returns the index of the event that a full history drops: the oldest one of the largest class. Routine tasks
// thus displace each other, and the events of an incident stay.
//
// Releases up to 0.7.0 drop the oldest of all events. Members may differ in this, because the result of a command
// never depends on the events.
func evicted(events []*schedulepb.Event) (index int) {
	sizes, largest := map[eventClass]int{}, 0
	var end *schedulepb.Event // tasks do not overlap, so the next end after a start belongs to the same task
	for at, e := range slices.Backward(events) {
		switch {
		case e.Type == schedulepb.Event_ENDED:
			end = e
		case e.Type == schedulepb.Event_BEGUN && end != nil:
			e = end
		}
		class := eventClass{e.Kind, e.Type, e.Outcome.GetResult()}
		sizes[class]++
		if sizes[class] >= largest {
			index, largest = at, sizes[class]
		}
	}
	return index
}
