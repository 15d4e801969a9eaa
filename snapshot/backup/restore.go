package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot"
)

// ErrNotHeld matches all errors about a time or revision that no backup covers.
var ErrNotHeld = errors.New("backup: not held")

// Target is what to restore: a time, a revision or, if both are zero, the newest backup.
type Target struct {
	At       time.Time
	Revision int64
	// ClusterID selects a cluster if the repository has backups of several. 0 selects the only one.
	ClusterID uint64
}

// RestorePlan is the chain of backups for restoring a target.
type RestorePlan struct {
	repository *Repository
	// Chain lists the backups to apply, in order: the full backup, and then the incremental ones.
	Chain []*Manifest
	// Revision is the revision to restore. The last backup in the chain may contain later ones.
	Revision int64
	// Known is the time of the latest sample up to the requested time. Revision was current at that time. Known is zero
	// if a revision was requested.
	Known time.Time
	// Next is the time of the first sample after the requested time. It is zero if there is none, or if no time was
	// requested.
	Next time.Time
}

// PlanRestore finds the backups for restoring a target: the newest full backup at or before it, and the following
// incremental ones. If there is no earlier full backup, it uses a later one whose history includes the revision. The
// error is an ErrNotHeld that lists what can be restored.
func (r *Repository) PlanRestore(ctx context.Context, target Target) (*RestorePlan, error) {
	inventory, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	place := r.Location()
	if len(inventory.Backups) == 0 {
		return nil, fmt.Errorf("%w: there is no backup in %s", ErrNotHeld, place)
	}
	h, err := holdingsOf(inventory, target.ClusterID)
	if err != nil {
		return nil, err
	}
	plan := &RestorePlan{repository: r}
	var best *route
	switch {
	case target.Revision != 0:
		plan.Revision = target.Revision
		best = h.routeTo(target.Revision)
	case !target.At.IsZero():
		best = h.routeAt(target.At, plan)
	case len(h.routes) > 0:
		best = slices.MaxFunc(h.routes, func(a, b *route) int { // corrected dates can be equal
			return cmp.Or(a.last().TakenAt.Compare(b.last().TakenAt), cmp.Compare(a.last().ToRevision, b.last().ToRevision))
		})
		plan.Revision, plan.Known = best.last().ToRevision, best.last().TakenAt
	}
	if best == nil {
		return nil, h.refuse(target, place)
	}
	plan.Chain = best.chain
	return plan, nil
}

// route is a backup together with the backups that it is based on.
type route struct{ chain []*Manifest }

func (r *route) full() *Manifest { return r.chain[0] }
func (r *route) last() *Manifest { return r.chain[len(r.chain)-1] }

// holdings describes what can be restored for one cluster.
type holdings struct {
	routes   []*route
	problems []string
}

func holdingsOf(inventory *Inventory, clusterID uint64) (*holdings, error) {
	clusters := make(map[HexID]bool)
	h := &holdings{problems: slices.Clone(inventory.Problems)}
	for _, m := range inventory.Backups {
		clusters[m.ClusterID] = true
		if clusterID != 0 && uint64(m.ClusterID) != clusterID {
			continue
		}
		if m.Bad() {
			h.problems = append(h.problems, fmt.Sprintf("backup %s did not pass its verification: %s", m.ID, m.Verification.Error))
			continue
		}
		chain, err := inventory.Chain(m)
		if err != nil {
			h.problems = append(h.problems, err.Error())
			continue
		}
		if !slices.ContainsFunc(chain, (*Manifest).Bad) {
			h.routes = append(h.routes, &route{chain})
		}
	}
	if clusterID == 0 && len(clusters) > 1 {
		var ids []string
		for id := range clusters {
			ids = append(ids, id.String())
		}
		slices.Sort(ids)
		return nil, fmt.Errorf("%w: the repository has backups of clusters %s; select one with --cluster-id",
			ErrOtherCluster, strings.Join(ids, ", "))
	}
	return h, nil
}

// routeTo returns the best route to rev. It prefers a full backup before rev, then the newest full backup, then the
// shortest chain.
func (h *holdings) routeTo(rev int64) *route {
	return best(h.routes, func(r *route) bool { return r.last().holds(rev) }, func(a, b *route) int {
		return cmp.Or(
			preferTrue(a.full().ToRevision <= rev, b.full().ToRevision <= rev),
			b.full().TakenAt.Compare(a.full().TakenAt),
			cmp.Compare(len(a.chain), len(b.chain)))
	})
}

// routeAt finds the latest sample up to the given time, stores it in plan, and returns the best route to its
// revision. It also sets plan.Next.
func (h *holdings) routeAt(at time.Time, plan *RestorePlan) *route {
	newest := time.Time{}
	for _, r := range h.routes {
		m := r.last()
		newest = later(newest, m.TakenAt)
		for _, s := range m.Samples {
			switch {
			case s.Time.After(at):
				if plan.Next.IsZero() || s.Time.Before(plan.Next) {
					plan.Next = s.Time
				}
			case s.Time.After(plan.Known) || s.Time.Equal(plan.Known) && s.Revision > plan.Revision:
				plan.Known, plan.Revision = s.Time, s.Revision
			}
		}
	}
	if at.After(newest) || plan.Known.IsZero() {
		return nil
	}
	holds := func(r *route) bool {
		m := r.last()
		return m.holds(plan.Revision) && slices.ContainsFunc(m.Samples, func(s Sample) bool {
			return s.Revision == plan.Revision && s.Time.Equal(plan.Known)
		})
	}
	prefer := func(a, b *route) int {
		return cmp.Or(
			preferTrue(!a.full().TakenAt.After(at), !b.full().TakenAt.After(at)),
			b.full().TakenAt.Compare(a.full().TakenAt),
			cmp.Compare(len(a.chain), len(b.chain)))
	}
	if r := best(h.routes, holds, prefer); r != nil {
		return r
	}
	// The first samples of an incremental backup may be at the last revision of its parent. The parent then has the
	// revision, but may not have the sample.
	return best(h.routes, func(r *route) bool { return r.last().holds(plan.Revision) }, prefer)
}

func preferTrue(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func best(routes []*route, fits func(*route) bool, prefer func(a, b *route) int) (found *route) {
	for _, r := range routes {
		if fits(r) && (found == nil || prefer(r, found) < 0) {
			found = r
		}
	}
	return found
}

// refuse returns an ErrNotHeld that lists what can be restored instead.
func (h *holdings) refuse(target Target, place string) error {
	asked := fmt.Sprintf("revision %d", target.Revision)
	if target.Revision == 0 {
		asked = target.At.UTC().Format(time.RFC3339)
	}
	held := "nothing that can be restored"
	if len(h.routes) > 0 {
		held = h.String()
	}
	err := fmt.Errorf("%w: %s was requested, but %s has %s", ErrNotHeld, asked, place, held)
	if len(h.problems) > 0 {
		err = fmt.Errorf("%w; there are problems: %s", err, strings.Join(h.problems, "; "))
	}
	return err
}

// String returns the range of times and the ranges of revisions that can be restored.
func (h *holdings) String() string {
	first, last := time.Time{}, time.Time{}
	type span struct{ from, to int64 }
	var spans []span
	for _, r := range h.routes {
		m := r.last()
		if start := m.Samples[0].Time; first.IsZero() || start.Before(first) {
			first = start
		}
		last = later(last, m.TakenAt)
		spans = append(spans, span{m.FromRevision, m.ToRevision})
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	merged := spans[:1]
	for _, s := range spans[1:] {
		if end := &merged[len(merged)-1]; s.from <= end.to+1 {
			end.to = max(end.to, s.to)
		} else {
			merged = append(merged, s)
		}
	}
	var ranges []string
	for _, s := range merged {
		ranges = append(ranges, fmt.Sprintf("%d to %d", s.from, s.to))
	}
	return fmt.Sprintf("%s to %s, revisions %s", first.UTC().Format(time.RFC3339), last.UTC().Format(time.RFC3339),
		strings.Join(ranges, ", "))
}

// Run fetches and assembles the backups in the data directory, compares the result with the member's hash, and restores
// it with snapshot.Restore. It sets SnapshotPath, ToRevision and SkipHashCheck of the options. After a crash, the data
// directory has either a complete member or none, and a second run starts over.
func (p *RestorePlan) Run(ctx context.Context, options snapshot.RestoreOptions) (result snapshot.RestoreResult, err error) {
	options.DataDir = cmp.Or(options.DataDir, cmp.Or(options.Name, "default")+".etcd")
	if err := snapshot.Check(options); err != nil {
		return result, err
	}
	if _, missing := os.Lstat(options.DataDir); missing != nil {
		defer os.Remove(options.DataDir) // has no effect unless the directory is empty
	}
	dir := filepath.Join(options.DataDir, snapshot.AssemblyName)
	lock, err := snapshot.LockRestore(dir, options.DataDir)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir), lock.Close()) }()
	path := filepath.Join(dir, "db")
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // left by an interrupted restore
		return result, err
	}
	if err := checkRoom(dir, roomFor(p.Chain)); err != nil {
		return result, err
	}
	if err := p.repository.assemble(ctx, p.Chain, p.Revision, path); err != nil {
		return result, err
	}
	if err := compareHash(ctx, p.Chain[len(p.Chain)-1], path); err != nil {
		return result, err
	}
	options.SnapshotPath, options.ToRevision, options.SkipHashCheck = path, p.Revision, true
	return snapshot.Restore(ctx, options)
}
