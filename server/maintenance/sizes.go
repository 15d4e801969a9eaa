package maintenance

import (
	"cmp"
	"fmt"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// packed returns the size of a member's file after a defragmentation. Members of etcd and of earlier releases have no
// account, so only their free pages are known.
func packed(f *schedulepb.Figures) int64 { return cmp.Or(f.Account.GetPacked(), f.InUse) }

func gain(f *schedulepb.Figures) int64 { return max(0, f.File-packed(f)) }

func gainShare(f *schedulepb.Figures) float64 { return float64(gain(f)) / float64(max(f.File, 1)) }

// compareShare compares two members by the share of their files that a defragmentation would free.
func compareShare(a, b *schedulepb.Figures) int { return cmp.Compare(gainShare(a), gainShare(b)) }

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
	return fmt.Sprintf("%s of %s are free (%.0f %%)", SizeText(gain(f)), SizeText(f.File), 100*gainShare(f))
}

// prospect names the mildest step that makes the first full member small enough, and the size that it gives. It returns
// "" if no member with an account is full.
func prospect(members []*schedulepb.Figures) string {
	for _, f := range members {
		a := f.Account
		if a == nil || !full(f) {
			continue
		}
		for _, step := range []struct {
			text string
			size int64
		}{
			{"a defragmentation takes", a.Packed},
			{"the compaction that retention allows and a defragmentation take", a.PackedRetained},
			{fmt.Sprintf("`upkeepctl compaction %d` and a defragmentation take", f.Revision), a.PackedData},
		} {
			if recovered(f, step.size) {
				return fmt.Sprintf("%s %s from %s to about %s",
					step.text, NameOf(f), SizeText(f.File), SizeText(step.size))
			}
		}
		return fmt.Sprintf("even without its history, %s needs about %s", NameOf(f), SizeText(a.PackedData))
	}
	return ""
}
