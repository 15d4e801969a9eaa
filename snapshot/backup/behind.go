package backup

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// Holdings describes the data with which a cluster is about to start. The zero value is a cluster without data.
type Holdings struct {
	// Revision is that of the data, or 0 if there is none.
	Revision int64
	// Bump is the number of revisions that the start skips.
	Bump uint64
	// Branch is the name in the Memory of a cluster that continues from its own files, and otherwise "". Only the
	// backups of this branch and Lineage count then, because a drill must not stop its original. Lineage is 0 for a
	// new member, which has not learned it yet; any then counts.
	Branch  string
	Lineage uint64
	// LogEnd is the index of the last log entry in these files. Their log may be ahead of Revision.
	LogEnd uint64
}

// Exceeds reports whether the repository proves that a cluster had more than it holds. It also returns the highest
// revision in the backups that prove it.
//
// A start waits for the answer, so Exceeds relies on the IDs in the listing. It reads a manifest only to confirm the
// branch of a later backup.
func (r *Repository) Exceeds(ctx context.Context, h Holdings) (revision int64, exceeds bool, err error) {
	objects, err := r.objects(ctx)
	if err != nil {
		return 0, false, err
	}
	type listed struct {
		revision int64
		manifest ObjectInfo
	}
	var later []listed
	own := Branch{Name: h.Branch}
	for _, o := range objects {
		id, isManifest := strings.CutSuffix(o.Name, manifestSuffix)
		if !isManifest || !idPattern.MatchString(id) || (h.Branch != "" && !own.hasTag(id)) {
			continue
		}
		if rev := fromID(id).ToRevision; h.Lacks(rev) {
			later = append(later, listed{rev, o})
		}
	}
	slices.SortFunc(later, func(a, b listed) int { return cmp.Compare(b.revision, a.revision) })
	for _, b := range later {
		if h.Branch == "" {
			return b.revision, true, nil
		}
		m, failed := r.manifest(ctx, b.manifest)
		if ctx.Err() != nil {
			return 0, false, context.Cause(ctx)
		}
		if err = failed; err == nil && m.Branch != nil && m.Branch.Name == h.Branch {
			isOwn := h.Lineage == 0 || uint64(m.Branch.Lineage) == h.Lineage
			return b.revision, isOwn && m.Index > h.LogEnd, nil
		}
	}
	return 0, false, err
}

// Lacks reports whether a backup at a revision is ahead of the data by a whole bump. Without data, each backup is.
func (h Holdings) Lacks(revision int64) bool {
	return h.Revision == 0 || (revision > h.Revision && uint64(revision-h.Revision) >= h.Bump)
}
