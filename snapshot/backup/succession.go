package backup

import (
	"slices"
	"time"
)

// This file decides which branch a restore takes, and which cluster may remove a backup. The package comment has the
// rules.

// grace is the time for which a branch without new backups may still belong to the cluster that matters.
const grace = 7 * 24 * time.Hour

// isPastGrace reports whether the grace period has passed since b began.
func (b *listedBranch) isPastGrace(now time.Time) bool {
	return !b.Began.IsZero() && now.Sub(b.Began) >= grace
}

// had reports whether an earlier branch already had the backup m when b began.
func (b *listedBranch) had(earlier *listedBranch, m *Manifest) bool {
	f, known := b.fork(earlier.Name)
	return known && (earlier.isEarlier() || earlier.head == nil || min(m.Index, earlier.head.Index) <= f.Index)
}

// succeeds reports whether b has taken the place of another branch, which has added nothing since b began.
func (b *listedBranch) succeeds(other *listedBranch) bool {
	return b.Number > other.Number && b.had(other, other.head) && (other.isEarlier() || !other.unreadableSince(b))
}

// unreadableSince reports whether the last backup of b is unreadable, and was taken after another branch began. Such a
// backup has no index, but its name has the time.
func (b *listedBranch) unreadableSince(other *listedBranch) bool {
	began := other.Began
	if began.IsZero() {
		began = other.backups[0].TakenAt
	}
	return b.last() != b.head && b.last().TakenAt.After(began)
}

// continues reports whether b descends from other and succeeds it, and so does each branch between them.
func (t tree) continues(b, other *listedBranch) bool {
	return b.descendsFrom(other.Name) && b.succeeds(other) && !slices.ContainsFunc(t, func(between *listedBranch) bool {
		return b.descendsFrom(between.Name) && between.descendsFrom(other.Name) && !between.succeeds(other)
	})
}

// descendsFrom reports whether b has started with data of the branch with the given name.
func (b *Branch) descendsFrom(name string) bool {
	f, _ := b.fork(name)
	return f.Revision > 0
}

// isOriginal reports whether other is a copy of the cluster that writes b. An original keeps this role if it begins a
// new branch, because it is upgraded or recovered.
func (t tree) isOriginal(b, other *listedBranch) bool {
	if b.Number < other.Number && other.descendsFrom(b.Name) {
		return true
	}
	return !b.descendsFrom(other.Name) && slices.ContainsFunc(b.Forks, func(mine Fork) bool {
		theirs, _ := other.fork(mine.Name)
		common := t.named(mine.Name)
		// The common ancestor has written beside other, but not beside b.
		recovered := b.Number > other.Number && mine.Index > theirs.Index && (common == nil || b.succeeds(common))
		return mine.Revision > 0 && theirs.Revision > 0 && !theirs.Own && (mine.Own || recovered)
	})
}

// outlasts reports whether b has taken two full backups since the last backup of other, or has continued for the grace
// period. b must have a head.
func (b *listedBranch) outlasts(other *listedBranch) bool {
	end := slices.MaxFunc(other.backups, inTime).TakenAt
	since := 0
	for _, m := range b.backups {
		if m.Kind != Full || !m.TakenAt.After(end) || other.had(b, m) {
			continue
		}
		if since++; since == 2 || m.PreviousFullAt.After(end) {
			return true
		}
	}
	return b.head.TakenAt.Sub(end) >= grace
}

// without returns the branches that no other one replaces.
func (t tree) without(replaces func(b, other *listedBranch) bool) tree {
	return slices.DeleteFunc(slices.Clone(t), func(other *listedBranch) bool {
		return slices.ContainsFunc(t, func(b *listedBranch) bool { return b != other && replaces(b, other) })
	})
}

// readable returns the branches that have a head.
func (t tree) readable() tree {
	return slices.DeleteFunc(slices.Clone(t), func(b *listedBranch) bool { return b.head == nil })
}

// tips returns the branches that no other one succeeds.
func (t tree) tips() tree { return t.without((*listedBranch).succeeds) }

// offered returns the newest branch, or the branches between which an operator has to choose. The result depends only
// on the manifests. So it changes neither while nothing is written, nor if the repository is copied.
func (t tree) offered() tree {
	readable := t.readable()
	if len(readable) == 0 {
		return t
	}
	// Outlasted copies go first. They were no recoveries, so they have not taken the place of any other branch.
	left := readable.without(func(b, other *listedBranch) bool {
		return t.isOriginal(b, other) && !other.succeeds(b) && b.outlasts(other)
	})
	tips := left.tips()
	if len(tips) != 1 {
		// Any of the tips may be a drill, so it stands only for the branches that it continues.
		tips = left.without(left.continues)
	}
	return append(tips, t.archivedRivals(tips)...)
}

// isNewest reports whether a restore takes b without asking.
func (t tree) isNewest(b *listedBranch) bool { return slices.Equal(t.offered(), tree{b}) }

// owned returns the backups to which the retention of b applies.
func (t tree) owned(b *listedBranch, now time.Time) []*Manifest {
	backups := slices.Clone(b.backups)
	// While a restore asks, another cluster may rely on the backups of the same ancestors.
	inherits := b.isPastGrace(now) && t.isNewest(b)
	for _, other := range t {
		f, _ := b.fork(other.Name)
		// This is stricter than succeeds, which assumes that the branch of an earlier release has ended.
		ended := other.head == nil || other.head.Index <= f.Index
		if f.Own || inherits && ended && !other.unreadableSince(b) {
			foreign := func(m *Manifest) bool { return m.ToRevision > f.Revision }
			backups = append(backups, slices.DeleteFunc(slices.Clone(other.backups), foreign)...)
		}
	}
	return backups
}
