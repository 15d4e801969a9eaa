package maintenance

import (
	"slices"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/weekly"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// A member that the others continue without may fill its disk. It is then stuck: no compaction reaches it, because that
// comes after entries which do not fit. Its way back is a smaller file from another member:
//
//   - If it needs the state of the leader, and that fits beside its own file, an ordinary state transfer suffices.
//   - Otherwise, the files of the others must fit in place of its own. It then gives up its database, and copies one of
//     theirs. It keeps its ID, its vote and its WAL.
//
// The member, the planner and the status all decide by WayBack. The member also compares the hashes of the others (see
// package executor), and package boot replaces the file. tests/models/given_up.pml checks the protocol.

// IsStuck reports whether a full disk keeps a member from applying entries.
func IsStuck(f *schedulepb.Figures) bool {
	d := f.FullDisk
	return d != nil && (d.ForState || d.LeftBehind || isStalled(f))
}

func isStalled(f *schedulepb.Figures) bool { return f.CommitStalledFor > 0 || f.LogStalledFor > 0 }

// WayBack says what a stuck member needs.
type WayBack struct {
	// Holders are the sound voters with room that have applied all that the member has. They are a quorum without it,
	// so its database has nothing that a quorum lacks. Otherwise, or if giving it up cannot help, Holders is empty.
	Holders []*schedulepb.Figures

	stuck  *schedulepb.Figures
	own    room.Member
	leader *schedulepb.Figures // may be nil
}

// WayBackOf returns the way back of a stuck member, which is one of members.
func WayBackOf(stuck *schedulepb.Figures, members []*schedulepb.Figures) WayBack {
	w := WayBack{stuck: stuck, own: sizesOf(stuck), leader: leaderOf(members)}
	voters := 0
	for _, f := range members {
		if f.IsLearner {
			continue
		}
		voters++
		isSound := f.File > 0 && fit(f) && !f.Corrupt && f.CommitStalledFor == 0
		if f != stuck && isSound && f.Applied >= stuck.Applied {
			w.Holders = append(w.Holders, f)
		}
	}
	// No database makes room on the disk of --wal-dir, or frees inodes.
	d := stuck.FullDisk
	helps := d.GivenUp || (room.FreeOf(stuck) < d.Needed && !d.LacksInodes)
	if len(w.Holders) <= voters/2 || !helps || !d.MayGiveUp {
		w.Holders = nil
	}
	return w
}

func sizesOf(f *schedulepb.Figures) room.Member {
	return room.Reported([]*schedulepb.Figures{f}, false).Members[0]
}

// lacks returns the space that the member lacks, in place of its own file, for that of a holder at the given size.
func (w WayBack) lacks(holder *schedulepb.Figures, size int64) int64 {
	return w.own.Lacks(size, holder.DiskNeeds.GetTombstones())
}

// fitsBeside reports whether the member can receive a file without giving up its own.
func (w WayBack) fitsBeside(size int64) bool { return size+reserve.Last <= w.own.DiskFree }

// accepts reports whether the member accepts a state of the given size from the leader, which may be its neighbor.
func (w WayBack) accepts(size int64) bool {
	shared := reserve.Shared(room.NeedsOf(w.leader))
	return reserve.ForState(size, w.own.File-w.own.Needs.Holes, shared) <= w.own.DiskFree
}

// tooLarge returns the holders whose files do not fit in place of the member's. These sizes are measured.
func (w WayBack) tooLarge() []*schedulepb.Figures {
	fits := func(h *schedulepb.Figures) bool { return w.lacks(h, h.File) <= 0 }
	return slices.DeleteFunc(slices.Clone(w.Holders), fits)
}

// Open reports whether the member can return now. The file of each holder must fit, so that any of them may fail during
// the copy.
func (w WayBack) Open() bool { return len(w.Holders) > 0 && len(w.tooLarge()) == 0 }

// GivesUp reports whether the member must give up its database now. It keeps it if each copy fits beside it, unless its
// own writes are stalled: the leader sends no state to a member that only has to store or apply the log.
func (w WayBack) GivesUp() bool {
	needsPlace := func(h *schedulepb.Figures) bool { return !w.fitsBeside(h.File) }
	return w.Open() && (isStalled(w.stuck) || slices.ContainsFunc(w.Holders, needsPlace))
}

// Missing returns the space to free on the disk of the member, while the way back is not open.
func (w WayBack) Missing() int64 {
	d, most := w.stuck.FullDisk, int64(0)
	for _, h := range w.tooLarge() {
		most = max(most, w.lacks(h, h.File))
	}
	if forNow := d.Needed - d.Free; most == 0 || (d.ForState && forNow > 0 && forNow < most) {
		return forNow
	}
	return most
}

// Cure is the mildest step on other members after which a stuck member returns.
type Cure struct {
	// Step is Defragment, DropHistory or DeleteKeys. A defragmentation of Members follows each of them.
	Step    room.Step
	Members []*schedulepb.Figures
	// LacksDisk means, with DeleteKeys, that a milder step would do if the others had room for its defragmentation.
	// With DropHistory, it means that they have this room only if the compaction frees enough whole pages.
	LacksDisk bool
}

// Cure returns the cure for a member whose way back is not open. ok is false if only more space helps.
func (w WayBack) Cure() (c Cure, ok bool) {
	l, large := w.leader, w.tooLarge()
	needsLeader := l != nil && l != w.stuck && w.stuck.FullDisk.ForState && !w.accepts(l.File)
	var cures []Cure // the mildest first
	for _, step := range []room.Step{room.Defragment, room.DropHistory} {
		if needsLeader {
			// A defragmentation costs nothing, so it suffices that the member catches up. History goes only if the
			// member also takes writes afterwards.
			size := sizesOf(l).AtMost(step)
			if w.accepts(size) && (step == room.Defragment || w.lacks(l, size) <= 0) {
				cures = append(cures, cureOf(step, l))
			}
		}
		staysLarge := func(h *schedulepb.Figures) bool { return w.lacks(h, sizesOf(h).AtMost(step)) > 0 }
		if len(large) > 0 && !slices.ContainsFunc(large, staysLarge) {
			cures = append(cures, cureOf(step, large...))
		}
	}
	if i := slices.IndexFunc(cures, func(c Cure) bool { return !c.LacksDisk }); i >= 0 {
		return cures[i], true
	}
	// A deletion would need this compaction, too.
	if i := slices.IndexFunc(cures, Cure.mayFit); i >= 0 {
		return cures[i], true
	}
	canShrink := len(large) > 0 || (needsLeader && w.fitsBeside(0))
	return Cure{Step: room.DeleteKeys, LacksDisk: len(cures) > 0}, canShrink && w.own.Lacks(0, 0) < 0
}

func cureOf(step room.Step, members ...*schedulepb.Figures) Cure {
	lacksDisk := slices.ContainsFunc(members, func(f *schedulepb.Figures) bool {
		m := sizesOf(f)
		return !m.DiskHolds(m.Packed[step])
	})
	return Cure{Step: step, Members: members, LacksDisk: lacksDisk}
}

// mayFit reports whether a cure is a compaction after which the members may have room for their defragmentation.
func (c Cure) mayFit() bool {
	return c.Step == room.DropHistory && !slices.ContainsFunc(c.Members, func(f *schedulepb.Figures) bool {
		m := sizesOf(f)
		return f.Revision <= f.CompactRevision || !m.DiskMayHold(m.Packed[c.Step])
	})
}

// planWayBack returns the defragmentations that let a stuck member return, if only free pages are in its way. They give
// up nothing, and the cluster has no spare member meanwhile, so neither the rule nor the window of the policy applies.
func planWayBack(in PlanInput) []Proposal {
	for _, stuck := range in.Members {
		if in.PlainLog || !IsStuck(stuck) || !stuck.FullDisk.MayGiveUp {
			continue
		}
		w := WayBackOf(stuck, in.Members)
		cure, ok := w.Cure()
		if w.Open() || !ok || cure.Step != room.Defragment {
			continue
		}
		plan := defragSteps{in: in}
		for _, f := range inTurn(cure.Members) {
			o := lastOutcome(in.State, schedulepb.Kind_DEFRAG, f.Member)
			if o == nil || o.Result != schedulepb.Outcome_DONE || in.Now.Sub(in.endedAt(o)) >= in.interval(0) {
				plan.defrag(f, FreeText(f)+", and the disk of "+NameOf(stuck)+" has room only for the rest", false)
			}
		}
		if len(plan.steps) > 0 {
			return plan.blocked(weekly.Window{})
		}
	}
	return nil
}
