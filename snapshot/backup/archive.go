package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrArchived is returned if a bucket has moved an object to cold storage, from which an operator must retrieve it.
//
// An archived backup is not damaged, and fails no verification. If its manifest is archived too, it is in
// Inventory.Unreadable. Its parent and the result of its verification are then unknown, so the retention neither counts
// nor removes it. A restore fails unless it can do without this backup; see isArchivedBefore.
var ErrArchived = errors.New("the object is archived")

// keptArchived is the reason for which a backup with an archived manifest stays.
const keptArchived = "kept: its manifest is archived"

// Warnings names each backup whose manifest is archived, and ends with the consequences. These backups are not in
// Backups, and not in Problems.
func (i *Inventory) Warnings() (warnings []string) {
	if len(i.archived) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(i.archived)) {
		warnings = append(warnings, fmt.Sprintf("the manifest of backup %s is archived", id))
	}
	return append(warnings, "pruning neither counts nor removes a backup whose manifest it cannot read; "+
		i.describeArchived())
}

// describeArchived returns one text for all archived manifests, because there may be thousands. There must be one.
func (i *Inventory) describeArchived() string {
	ids := slices.Sorted(maps.Keys(i.archived))
	last := ids[len(ids)-1]
	if len(ids) == 1 {
		return i.archived[last].Error()
	}
	return fmt.Sprintf("%d backups from %s to %s are archived, and a restore needs both objects of each one from a "+
		"full backup up to its target: %v", len(ids), ids[0], last, i.archived[last])
}

// isArchivedBefore reports whether m is archived, and precedes next in its branch by the clocks of both the members and
// the bucket. Otherwise it may be the newer one of two backups with the same revision, and blocks a restore. Without
// this rule, one archived backup of an idle cluster would block every restore until the next write.
func (i *Inventory) isArchivedBefore(m, next *Manifest) bool {
	return m.ToRevision <= next.ToRevision && i.archived[m.ID] != nil && tagOf(m.ID) == tagOf(next.ID) &&
		m.TakenAt.Before(next.TakenAt.Truncate(time.Second)) && !i.uploaded[m.ID].After(i.uploaded[next.ID])
}

// archivedRivals returns the archived branches that have written since one of the tips began, so that an operator has
// to choose. A branch that began later than that tip counts as its copy, and stops being a rival once it is outlasted.
func (t tree) archivedRivals(tips tree) tree {
	return slices.DeleteFunc(slices.Clone(t), func(b *listedBranch) bool {
		return b.archived == nil || !slices.ContainsFunc(tips, func(tip *listedBranch) bool {
			older := slices.ContainsFunc(tip.Forks, func(f Fork) bool { return strings.HasPrefix(f.Name, b.Name) })
			return b.unreadableSince(tip) && (older || !tip.outlasts(b))
		})
	})
}
