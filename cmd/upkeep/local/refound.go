package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Members store each other's addresses, and cannot change them without a majority. So a cluster that is forced, or gets
// other ports or another size, is founded again from the newest data of its members. So is one in which etcd replaces
// Upkeep, because etcd cannot read every entry in the logs:
//
//  1. The new members are prepared in nextDir. Nothing else changes.
//  2. Their layout is written to nextDir. From then on, the next run completes the change after a crash.
//  3. The old members move to previousDir.
//  4. The new members and their layout take their place.
const nextDir, previousDir = "next-members", "previous-members"

// refound replaces the members with those of a new plan, and returns the name of the one whose data they have. It is ""
// if none had data.
func (d *dataDir) refound(ctx context.Context, plan localcluster.Plan, force bool) (source string, err error) {
	if source, err = d.prepareMembers(ctx, plan, force); err != nil {
		_ = os.Remove(d.at(nextDir, project.LayoutFile)) // it must never outlast the members that it describes
		return "", errors.Join(fmt.Errorf("the cluster is unchanged: %w", err), os.RemoveAll(d.at(nextDir)))
	}
	return source, d.completeRefounding()
}

// prepareMembers executes the steps 1 and 2.
func (d *dataDir) prepareMembers(ctx context.Context, plan localcluster.Plan, force bool) (source string, err error) {
	if err := os.MkdirAll(d.at(nextDir, previousDir), 0o700); err != nil {
		return "", err
	}
	old, next := d.saved.Plan, d.saved
	old.Dir, plan.Dir = d.path, d.at(nextDir)
	source, err = engine.Salvage(ctx, old.Places(), plan.Places(), d.at(nextDir, "work"), force)
	if errors.Is(err, engine.ErrMayLoseWrites) {
		return "", fmt.Errorf("%w; to continue with the remaining data, add -- --force-new-cluster", err)
	}
	if err == nil && source != "" {
		err = migrateForEtcd(ctx, plan)
	}
	if err != nil {
		return "", err
	}
	next.Plan = plan
	text, err := json.Marshal(next)
	if err != nil {
		return "", err
	}
	return source, vfs.WriteFile(vfs.OS{}, d.at(nextDir, "temporary"), d.at(nextDir, project.LayoutFile), text)
}

// completeRefounding executes the steps 3 and 4, or removes the traces of an incomplete step 1.
func (d *dataDir) completeRefounding() error {
	text, err := os.ReadFile(d.at(nextDir, project.LayoutFile))
	if errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(d.at(nextDir))
	}
	var next layout
	if err := cmp.Or(err, json.Unmarshal(text, &next)); err != nil {
		return fmt.Errorf("reading %s: %w", d.at(nextDir, project.LayoutFile), err)
	}
	if err := swapMembers(d.path); err != nil {
		return err
	}
	if err := d.save(next); err != nil {
		return err
	}
	return os.RemoveAll(d.at(nextDir))
}

// swapMembers moves the old members away, and the new ones into their place. It can be repeated after a crash.
func swapMembers(dir string) error {
	gathered, previous := filepath.Join(dir, nextDir, previousDir), filepath.Join(dir, previousDir)
	if _, err := os.Stat(gathered); !errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(moveMembers(dir, gathered), os.RemoveAll(previous)); err != nil {
			return err
		}
		if err := vfs.RenameDurably(vfs.OS{}, gathered, previous); err != nil {
			return err
		}
	}
	return moveMembers(filepath.Join(dir, nextDir), dir)
}

func moveMembers(from, to string) error {
	dirs, err := memberDirs(from)
	for _, dir := range dirs {
		err = errors.Join(err, vfs.RenameDurably(vfs.OS{}, dir, filepath.Join(to, filepath.Base(dir))))
	}
	return err
}
