package maintenance

import (
	"cmp"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/internal/room"
)

// copyOf returns the prospect of a defragmentation of one member.
func copyOf(f *schedulepb.Figures) room.Copy {
	return room.Decide(room.Reported([]*schedulepb.Figures{f}, false))[0].Copy
}

// recoveryOf returns the verdicts for a recovery from NOSPACE, by the ID of the member.
func recoveryOf(members []*schedulepb.Figures) map[uint64]room.Verdict {
	byID := map[uint64]room.Verdict{}
	for i, v := range room.Decide(room.Reported(members, true)) {
		byID[members[i].Member] = v
	}
	return byID
}

func gainShare(f *schedulepb.Figures) float64 {
	return float64(copyOf(f).Gain) / float64(max(f.File, 1))
}

// compareShare compares two members by the share of their files that a defragmentation would free.
func compareShare(a, b *schedulepb.Figures) int { return cmp.Compare(gainShare(a), gainShare(b)) }

// lacksDisk returns a message if the disk has no space for a copy of the database. It returns "" if there is enough
// space, or if that is unknown.
func lacksDisk(f *schedulepb.Figures) string {
	if copyOf(f).LacksDisk {
		return fmt.Sprintf("%s does not have enough free disk space for a copy of its database", NameOf(f))
	}
	return ""
}

// SizeText formats a number of bytes with a unit.
func SizeText(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%d KiB", n>>10)
}

// FreeText describes how much of a member's database file a defragmentation would free.
func FreeText(f *schedulepb.Figures) string {
	return fmt.Sprintf("%s of %s are free (%.0f %%)", SizeText(copyOf(f).Gain), SizeText(f.File), 100*gainShare(f))
}

// prospect names the mildest step that makes all full members small enough, and the size that it gives. It returns ""
// if no member with an account is full.
func prospect(members []*schedulepb.Figures) string {
	verdicts := recoveryOf(members)
	var worst *schedulepb.Figures
	for _, f := range members {
		v := verdicts[f.Member]
		if f.Account != nil && v.State == room.Full && (worst == nil || v.Step > verdicts[worst.Member].Step) {
			worst = f
		}
	}
	if worst == nil {
		return ""
	}
	v, step := verdicts[worst.Member], "a defragmentation takes"
	switch v.Step {
	case room.Compact, room.Shorten:
		step = "the compaction that retention allows and a defragmentation take"
	case room.DropHistory:
		step = fmt.Sprintf("`upkeepctl compaction %d`, which gives up all history, and a defragmentation take",
			worst.Revision)
	case room.DeleteKeys:
		return fmt.Sprintf("even without its history, %s needs about %s", NameOf(worst), SizeText(v.Size))
	}
	from, to := SizeText(worst.File), SizeText(v.Size)
	if from == to { // the unit is too coarse to show the gain
		from, to = fmt.Sprintf("%d KiB", worst.File>>10), fmt.Sprintf("%d KiB", v.Size>>10)
	}
	return fmt.Sprintf("%s %s from %s to about %s", step, NameOf(worst), from, to)
}

// untilContentFits returns the time until the retention allows a compaction that is enough for all full members. It
// returns 0 if waiting does not help one of them.
func untilContentFits(members []*schedulepb.Figures) (wait time.Duration) {
	verdicts := recoveryOf(members)
	for _, f := range members {
		if v := verdicts[f.Member]; v.State == room.Full && v.Step > room.Compact {
			if f.FitsIn == 0 {
				return 0
			}
			wait = max(wait, time.Duration(f.FitsIn))
		}
	}
	return wait
}
