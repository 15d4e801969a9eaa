package command

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/undo"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Without --plan, the plan of an undo is in the user's cache directory until the undo is complete. Its name follows
// from the cluster and the arguments, so the same command finds it again.
const planName = "undo-%x-%d-%d-%.4x.plan"

// runFile executes the plan in --plan.
func (u *undoRun) runFile(ctx context.Context) error {
	plan, err := u.openChecked(ctx, u.plan)
	if err != nil {
		return err
	}
	defer plan.Close()
	return u.execute(ctx, plan)
}

func (u *undoRun) execute(ctx context.Context, plan *undo.Plan) error {
	if !u.dryRun {
		u.unfinished = plan.Path()
	}
	return u.job.Run(ctx, plan)
}

// openChecked opens a plan that belongs to the cluster.
func (u *undoRun) openChecked(ctx context.Context, path string) (*undo.Plan, error) {
	plan, err := undo.OpenPlan(path)
	if err != nil {
		return nil, err
	}
	if err := u.job.Check(ctx, plan); err != nil {
		plan.Close()
		return nil, fmt.Errorf("cannot use the plan %s: %w", path, err)
	}
	return plan, nil
}

// undoRevisions plans the undo of the revisions in the argument, and executes it.
func (u *undoRun) undoRevisions(ctx context.Context) error {
	if u.plan == "" {
		return u.undoWithCache(ctx)
	}
	old, err := undo.OpenPlan(u.plan)
	isPlan := err == nil
	if isPlan {
		old.Close()
	} else if info, _ := os.Stat(u.plan); info != nil && (info.Size() > 0 || !info.Mode().IsRegular()) {
		return fmt.Errorf("%w; --plan replaces only a plan", err)
	}
	plan, err := u.newPlan(ctx, u.plan)
	if isPlan && errors.Is(err, rpctypes.ErrCompacted) { // the file does not say whether it is for these revisions
		return fmt.Errorf("the state before revision %d has been compacted; to use the old values in the plan, run %s",
			u.first, cmdline.Ctl("undo --plan", u.plan))
	}
	if err != nil {
		return u.explainCompaction(ctx, err)
	}
	defer plan.Close()
	return u.execute(ctx, plan)
}

func (u *undoRun) undoWithCache(ctx context.Context) error {
	cluster, err := u.job.ClusterID(ctx)
	if err != nil {
		return err
	}
	dir, err := u.planDir()
	if err != nil { // as in a container without a home
		if dir, err = os.MkdirTemp("", "upkeep-undo-"); err != nil {
			return fmt.Errorf("there is no directory for the plan; name a file with --plan: %w", err)
		}
		defer os.Remove(dir) // has no effect while it contains a plan
	}
	path := filepath.Join(dir, fmt.Sprintf(planName, cluster, u.first, u.last, sha256.Sum256([]byte(u.prefix))))
	plan, isNew, err := u.choosePlan(ctx, path)
	if err != nil {
		return u.explainCompaction(ctx, err)
	}
	if dir != u.cachedPlans() { // the same command would not find it
		u.plan = plan.Path()
	}
	err = u.execute(ctx, plan)
	plan.Close()
	if (u.dryRun && isNew) || (!u.dryRun && err == nil && !u.refused) {
		removePlan(plan.Path())
	}
	return err
}

// choosePlan returns a new plan or, if the cluster cannot tell what an earlier attempt has done, the one at path.
func (u *undoRun) choosePlan(ctx context.Context, path string) (plan *undo.Plan, isNew bool, err error) {
	isCompacted := errors.Is(u.job.CheckReadable(ctx, u.first-1), rpctypes.ErrCompacted)
	old, err := u.openChecked(ctx, path)
	isForeign := errors.Is(err, undo.ErrOtherCluster) || errors.Is(err, undo.ErrUnconfirmed)
	switch {
	case err == nil && isCompacted:
		fmt.Fprintln(u.err, "The history is compacted, so the undo continues with the plan in", path)
		return old, false, nil
	case err == nil:
		old.Close()
	case isCompacted && u.from == "" && !errors.Is(err, fs.ErrNotExist):
		return nil, false, fmt.Errorf("the history is compacted, and %w", err)
	case isForeign && !u.dryRun: // it may be all that another cluster with this ID has left
		if err := os.Rename(path, otherName(path)); err != nil {
			return nil, false, err
		}
	}
	if u.dryRun {
		path = otherName(path)
	}
	plan, err = u.newPlan(ctx, path)
	return plan, true, err
}

func otherName(path string) string {
	return strings.TrimSuffix(path, ".plan") + "-" + rand.Text()[:8] + ".plan"
}

// removePlan removes a plan, and the incomplete files that killed attempts have left. They all contain values.
func removePlan(path string) {
	parts, _ := vfs.Find(filepath.Dir(path), filepath.Base(path)+".*.part")
	for _, path := range append(parts, path) {
		_ = os.Remove(path) // the undo itself is complete
	}
}

func (u *undoRun) newPlan(ctx context.Context, path string) (*undo.Plan, error) {
	if u.from == "" {
		return u.job.Plan(ctx, nil, u.first, u.last, path)
	}
	plan, err := u.job.Plan(ctx, u.history, u.first, u.last, path)
	if errors.Is(err, undo.ErrOtherCluster) || errors.Is(err, undo.ErrUnconfirmed) {
		err = fmt.Errorf("cannot use the revisions of %s: %w", u.from, err)
	}
	return plan, err
}

// explainCompaction names the remaining ways back, if err is about a compaction.
func (u *undoRun) explainCompaction(ctx context.Context, err error) error {
	if !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	if cluster, unknown := u.job.ClusterID(ctx); unknown == nil && u.cachedPlans() != "" {
		plans, _ := vfs.Find(u.cachedPlans(), fmt.Sprintf("undo-%x-*.plan", cluster))
		for _, path := range plans {
			fmt.Fprintf(u.err, "Note: %s is the plan of an unfinished undo, for --plan.\n", path)
		}
	}
	return fmt.Errorf("the state before revision %d has been compacted; add --from with a snapshot or a repository "+
		"of backups that has it", u.first)
}

// cachedPlans returns the directory for plans, or "" if the user has no cache directory.
func (a *app) cachedPlans() string {
	dir := a.cacheDir
	if dir == "" {
		dir, _ = os.UserCacheDir()
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "upkeep", "undo")
}

// planDir creates the directory for plans, and checks that it is writable.
func (a *app) planDir() (string, error) {
	dir := a.cachedPlans()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	probe, err := os.MkdirTemp(dir, "probe-")
	if err != nil {
		return "", err
	}
	return dir, os.Remove(probe)
}
