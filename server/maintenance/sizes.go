package maintenance

import (
	"cmp"
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// copyOf returns the prospect of a defragmentation of one member.
func copyOf(f *schedulepb.Figures) room.Copy {
	return room.Decide(room.Reported([]*schedulepb.Figures{f}, false))[0].Copy
}

// recoverySizes returns the sizes of in.Members for a recovery from NOSPACE.
func recoverySizes(in PlanInput) room.Cluster {
	c := room.Reported(in.Members, true)
	for i, f := range in.Members {
		if room.UselessCopy(lastOutcome(in.State, schedulepb.Kind_DEFRAG, f.Member), f) {
			c.Members[i].Correct()
		}
	}
	return c
}

// recoveryOf returns the verdicts for a recovery from NOSPACE, by the ID of the member.
func recoveryOf(in PlanInput) map[uint64]room.Verdict {
	byID := map[uint64]room.Verdict{}
	for i, v := range room.Decide(recoverySizes(in)) {
		byID[in.Members[i].Member] = v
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

// FreeText describes how much of a member's database file a defragmentation would free.
func FreeText(f *schedulepb.Figures) string {
	return fmt.Sprintf("%s of %s are free (%.0f %%)",
		bytesize.Text(copyOf(f).Gain), bytesize.Text(f.File), 100*gainShare(f))
}
