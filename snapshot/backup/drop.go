package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// DropOptions are the options of Repository.Drop.
type DropOptions struct {
	// Force allows dropping the branch that a restore takes, or the last one that can be restored.
	Force bool
	// DryRun only returns the decisions.
	DryRun bool
}

// Drop removes all backups of a branch, which is named as in Inventory.Branches. Other branches never need them,
// because each begins with a full backup. The results are like those of Prune. Error: ErrUnknown.
func (r *Repository) Drop(ctx context.Context, branch string, o DropOptions) ([]Decision, error) {
	inventory, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	t := inventory.tree()
	if len(t) == 0 {
		return nil, errNoBackups
	}
	b := first(t, func(b *listedBranch) bool { return b.label() == branch || b.Name == branch })
	if b == nil {
		var all []string
		for _, b := range t {
			all = append(all, b.describe())
		}
		return nil, fmt.Errorf("%w: %s has no branch %q, only %s", ErrUnknown, r.Location(), branch,
			strings.Join(all, " and "))
	}
	whole := inventory.whole()
	remains := func(m *Manifest) bool { return whole[m.ID] && !slices.Contains(b.backups, m) }
	switch {
	case o.Force:
	case t.isNewest(b):
		return nil, fmt.Errorf("backup: a restore takes %s; to drop it anyway, add --force", b.describe())
	case !slices.ContainsFunc(inventory.Backups, remains):
		return nil, fmt.Errorf("backup: nothing could be restored without %s; to drop it anyway, add --force",
			b.describe())
	}
	var decisions []Decision
	for _, m := range slices.Backward(b.backups) {
		if inventory.archived[m.ID] != nil && !b.hasTag(m.ID) {
			decisions = append(decisions, Decision{m, false, keptArchived + ", and its ID does not name this branch"})
			continue
		}
		decisions = append(decisions, Decision{m, true, "it belongs to branch " + b.label()})
	}
	if o.DryRun {
		return decisions, nil
	}
	return r.carryOut(ctx, inventory, decisions)
}
