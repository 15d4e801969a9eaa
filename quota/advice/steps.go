package advice

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// reliefSteps returns the steps that end the alarm. Each has its words and its action, so that a program which takes
// the steps does what the text says.
func (a Alarm) reliefSteps(r relief, first room.Change) (steps []*upkeeppb.RemedyStep) {
	add := func(action upkeeppb.RemedyStep_Action, text string) *upkeeppb.RemedyStep {
		steps = append(steps, &upkeeppb.RemedyStep{Action: action, Text: text})
		return steps[len(steps)-1]
	}
	if a.copies(r) && !a.DiskHolds(a.sizeAfter(r)) {
		add(upkeeppb.RemedyStep_MANUAL, fmt.Sprintf("make room on the disk of %s for a copy of its database", a.Name))
	}
	if a.Paused {
		add(upkeeppb.RemedyStep_RESUME, cmdline.Ctl("maintenance resume"))
	}
	lost := a.lost(r)
	if r.compact && !a.PlainLog {
		add(upkeeppb.RemedyStep_COMPACT, compaction(lost)).Revision = lost
	}
	for _, text := range a.withChange(nil, first) {
		if a.OnlyFlags {
			add(upkeeppb.RemedyStep_MANUAL, text)
		} else {
			add(upkeeppb.RemedyStep_SET_POLICY, text).Policy = a.partsFor(first)
		}
	}
	if !a.PlainLog {
		add(upkeeppb.RemedyStep_RECOVER, cmdline.Ctl("maintenance run recover --follow"))
		return steps
	}
	if lost > 0 { // there are no requested runs
		add(upkeeppb.RemedyStep_COMPACT, cmdline.Ctl("compaction", fmt.Sprint(lost), "--physical")).Revision = lost
	}
	add(upkeeppb.RemedyStep_DEFRAGMENT, cmdline.Ctl("defrag --cluster"))
	add(upkeeppb.RemedyStep_DISARM, cmdline.Ctl("alarm disarm"))
	return steps
}

// copies reports whether a relief needs a defragmentation.
func (a Alarm) copies(r relief) bool { return r.quota == 0 && a.verdict().State == room.Full }

// lost returns the revision at which a relief compacts, or 0 if it does not.
func (a Alarm) lost(r relief) int64 {
	if r.compact {
		return a.Revision
	}
	return a.Expired
}

// partsFor returns the parts of the policy that a change replaces.
func (s Situation) partsFor(c room.Change) *schedulepb.Policy {
	parts := &schedulepb.Policy{Quota: c.Quota}
	if c.Retention > 0 {
		parts.Retention = new(int64(c.Retention))
	}
	if c.Recover {
		parts.Recover = &schedulepb.RecoverPolicy{}
		proto.Merge(parts.Recover, s.Policy.GetRecover())
		parts.Recover.AutoRecoverNospace = true
	}
	return parts
}
