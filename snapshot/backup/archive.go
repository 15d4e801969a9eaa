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
// An archived backup is not damaged: it fails no verification, and the retention counts it like any other. If its
// manifest is archived too, it is in Inventory.Unreadable, and its ID has to show where it belongs.
var ErrArchived = errors.New("the object is archived")

// reportArchived adds one problem for all archived manifests, because there may be thousands.
func (i *Inventory) reportArchived() {
	switch ids := slices.Sorted(maps.Keys(i.archived)); len(ids) {
	case 0:
	case 1:
		i.Problems = append(i.Problems, i.archived[ids[0]].Error())
	default:
		last := ids[len(ids)-1]
		i.Problems = append(i.Problems, fmt.Sprintf("%d backups from %s to %s are archived, and a restore needs both "+
			"objects of each one from a full backup up to its target: %v", len(ids), ids[0], last, i.archived[last]))
	}
}

// isArchivedBefore reports whether m is archived, and precedes next in its branch by the clocks of both the members and
// the bucket. The revisions do not show this if the cluster was idle.
func (i *Inventory) isArchivedBefore(m, next *Manifest) bool {
	return m.ToRevision <= next.ToRevision && i.archived[m.ID] != nil && tagOf(m.ID) == tagOf(next.ID) &&
		m.TakenAt.Before(next.TakenAt.Truncate(time.Second)) && !i.uploaded[m.ID].After(i.uploaded[next.ID])
}

// archivedRoots returns the last full backup before each archived incremental one, whose parent is unknown.
func (i *Inventory) archivedRoots(t tree) map[*Manifest]*Manifest {
	roots := make(map[*Manifest]*Manifest)
	for _, b := range t {
		var full *Manifest
		for _, m := range b.backups {
			if m.Kind == Full {
				full = m
			} else if i.archived[m.ID] != nil {
				roots[m] = full
			}
		}
	}
	return roots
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
