package backup_test

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// This part of the model judges by the true order and times of the backups, and never by their forks.

const oneDay, oneWeek = 24 * time.Hour, 7 * 24 * time.Hour

// byDefault is the retention of a cluster without limits.
var byDefault = backup.Retention{Count: 7, Interval: oneDay}

// among returns the backups of c in a list.
func (c *modelCluster) among(list []*modelBackup) []*modelBackup {
	return slices.DeleteFunc(slices.Clone(list), func(b *modelBackup) bool { return b.of != c })
}

// wroteBeside reports whether the list has a readable backup that other has taken since the first one of c.
func (w *world) wroteBeside(c, other *modelCluster, list []*modelBackup) bool {
	began := c.among(w.taken)[0].at
	return slices.ContainsFunc(other.among(list), func(b *modelBackup) bool {
		return b.at.After(began) && !b.unreadable
	})
}

// succeededAWeekAgo reports whether c may remove backups of other. listed is the repository before the removal.
func (w *world) succeededAWeekAgo(c, other *modelCluster, listed []*modelBackup) bool {
	own := c.among(w.taken)
	// A cluster whose manifests are all lost begins again, and so does one whose first backup has no outcome.
	again := w.damage || own[0].Branch.Name != own[len(own)-1].Branch.Name
	return w.now.Sub(own[0].at) >= oneWeek && (again || !w.wroteBeside(c, other, listed))
}

// succeeded reports whether other has written beside neither c nor the cluster from which c was forced.
func (w *world) succeeded(c, other *modelCluster) bool {
	return !w.wroteBeside(c, other, w.taken) && (!c.forced || c.parent == other || w.succeeded(c.parent, other))
}

// outlasted reports whether c has continued for long enough since the last backup of other.
func (w *world) outlasted(c, other *modelCluster) bool {
	end, fulls := w.last(other).at, 0
	for _, b := range c.among(w.taken) {
		// After a backup without an outcome, a cluster may begin another branch, and count again.
		if b.Kind == backup.Full && b.at.After(end) && b.Branch.Name == c.memory.Branch.Name {
			fulls++
		}
	}
	return fulls >= 2 || w.now.Sub(end) >= oneWeek
}

// judgeOutlook fails if the status of c warns without a reason, or if a copy has displaced its original.
func (w *world) judgeOutlook(c *modelCluster, outlook backup.Outlook) {
	if outlook.Problem == "" {
		w.promised = w.last(c)
	}
	if w.damage {
		return
	}
	contested := false
	for _, other := range w.clusters {
		if other == c || w.last(other) == nil || w.succeeded(c, other) {
			continue
		}
		contested = contested || w.jumps || other.sharedWith(c) == 0 || !w.outlasted(c, other)
		oneBranch := c.among(w.taken)[0].Branch.Name == c.memory.Branch.Name
		if other == c.parent && oneBranch && w.wroteBeside(c, other, w.listed()) && outlook.Problem == "" {
			w.t.Fatalf("cluster %d has displaced its original", c.number)
		}
	}
	if !contested && outlook.Problem != "" {
		w.t.Fatalf("cluster %d is the newest one, but: %s", c.number, outlook.Problem)
	}
}

// judgePromise fails if a plain restore would surprise an operator who reads the status.
func (w *world) judgePromise() {
	if w.promised != nil {
		w.gives(w.promised.of)
	}
}

// judgeRepetition fails unless the flags that a restore prints select the same data.
func (w *world) judgeRepetition(plan *backup.RestorePlan) {
	last := plan.Chain[len(plan.Chain)-1].ID
	again, err := w.repository.PlanRestore(w.t.Context(), backup.Target{Backup: last, Revision: plan.Revision})
	if err != nil || again.Chain[len(again.Chain)-1].ID != last {
		w.t.Fatalf("the next member does not get revision %d of %s: %+v, %v", plan.Revision, last, again, err)
	}
}

// judgeSize fails if c keeps more full backups than its count allows, including those that it has inherited.
func (w *world) judgeSize(c *modelCluster) {
	limit := c.retention.Count + 1 // one more may be the verified one
	if c.retention.Interval > 0 {
		limit = 2 * c.retention.Count
	}
	if c.retention.Count == 0 || w.damage {
		return
	}
	began := w.taken[slices.IndexFunc(w.taken, func(b *modelBackup) bool {
		return b.Branch.Name == c.memory.Branch.Name
	})].at
	_, asks := w.repository.PlanRestore(w.t.Context(), backup.Target{})
	inherits := !w.jumps && asks == nil && w.now.Sub(began) >= oneWeek
	owned := make(map[*modelBackup]bool)
	for _, b := range w.listed() { // the last backup of each family decides
		// A forced cluster knows only the revision of the last backup that has an outcome.
		shared := b.ToRevision <= c.sharedWith(b.of) && b.reported
		if owned[b.full()] = true; b.of != c && !(inherits && shared && w.succeeded(c, b.of)) {
			delete(owned, b.full())
		}
	}
	if len(owned) > limit {
		w.t.Fatalf("cluster %d keeps %d full backups", c.number, len(owned))
	}
}

// lacksInterval reports whether a time is in one of the last intervals, and c has no full backup left in that one.
func (w *world) lacksInterval(c *modelCluster, at time.Time) bool {
	interval, kept := at.Truncate(c.retention.Interval), make(map[time.Time]bool)
	for _, b := range w.listed() {
		if b.Kind == backup.Full && !b.at.Before(interval) {
			kept[b.at.Truncate(c.retention.Interval)] = true
		}
	}
	return !kept[interval] && len(kept) < c.retention.Count
}
