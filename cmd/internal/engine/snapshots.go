package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// defaultSnapshot is the name of a snapshot for which the test has chosen none.
const defaultSnapshot = "snapshot"

// SnapshotFiles is the pattern of the names of the snapshots in Settings.DataDir. They remain if the program is killed.
const SnapshotFiles = temporaryPrefix + "*.db"

// RescuedFiles is the pattern of the names of the snapshots whose restore has not completed. They may be the only copy of the data, so they are
// never deleted.
const RescuedFiles = rescuedPrefix + "*.db"

const temporaryPrefix, rescuedPrefix = "temporary-snapshot-", "unfinished-restore-"

func (c *Cluster) snapshot(ctx context.Context, command verbs.Command) (string, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return "", err
	}
	path, err := c.save(ctx, leader)
	if err != nil {
		return "", verbs.Conflict("saving a snapshot of %s: %v", leader.name, err)
	}
	name := cmp.Or(command.Name, defaultSnapshot)
	c.discard(c.snapshots[name])
	c.snapshots[name] = path
	return fmt.Sprintf("%s has saved the snapshot %q", leader.name, name), nil
}

// save saves a snapshot of a member, with all acknowledged writes, and returns the path of the file.
func (c *Cluster) save(ctx context.Context, m *member) (string, error) {
	if err := c.settle(ctx); err != nil {
		return "", err
	}
	stream, err := m.Client().Snapshot(ctx)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	file, err := os.CreateTemp(c.settings.DataDir, SnapshotFiles)
	if err != nil {
		return "", err
	}
	_, err = snapshot.Copy(ctx, snapshot.FromReader(stream), file, snapshot.SaveOptions{})
	if err == nil && c.settings.KeepsData {
		err = file.Sync()
	}
	if err = cmp.Or(err, file.Close()); err != nil {
		os.Remove(file.Name())
	}
	return file.Name(), err
}

// forgetSnapshots deletes the snapshots of a test.
func (c *Cluster) forgetSnapshots() {
	for _, path := range c.snapshots {
		c.discard(path)
	}
	c.snapshots = map[string]string{}
}

// discard deletes a snapshot, unless its restore has not completed.
func (c *Cluster) discard(path string) {
	if strings.HasPrefix(filepath.Base(path), temporaryPrefix) {
		c.oldData = append(c.oldData, path)
	}
}

// renameSnapshot changes the prefix of a snapshot's file, and returns the new path.
func (c *Cluster) renameSnapshot(name, prefix string) (string, error) {
	old := c.snapshots[name]
	path := filepath.Join(filepath.Dir(old), prefix+old[strings.LastIndex(old, "-")+1:])
	if err := os.Rename(old, path); err != nil {
		return "", err
	}
	c.snapshots[name] = path
	return path, nil
}

func (c *Cluster) restore(ctx context.Context, command verbs.Command) (string, error) {
	name := cmp.Or(command.Name, defaultSnapshot)
	path := c.snapshots[name]
	if path == "" {
		hint := "the command snapshot saves one"
		if len(c.snapshots) > 0 {
			hint = "the snapshots are " + strings.Join(slices.Sorted(maps.Keys(c.snapshots)), ", ")
		}
		return "", &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no snapshot %q; %s", name, hint)}
	}
	// The members lose their data before the restore begins. So check the snapshot first, and keep it even if this program is killed.
	_, err := snapshot.Plan(ctx, snapshot.RestoreOptions{
		SnapshotPath: path, DataDir: path + ".unused", BumpRevision: uint64(command.Bump), MarkCompacted: command.Bump > 0, //nolint:gosec // not negative
	})
	if err == nil {
		path, err = c.renameSnapshot(name, rescuedPrefix)
	}
	if err != nil {
		return "", verbs.Conflict("the snapshot %q cannot be restored, and the cluster is unchanged: %v", name, err)
	}
	said, err := c.restoreAll(ctx, path, command.Bump)
	if err != nil {
		return "", verbs.Conflict("%v; the members may have no data, so the snapshot is kept as %s", err, path)
	}
	_, err = c.renameSnapshot(name, temporaryPrefix)
	return said, err
}

// restoreAll does what an operator does after a disaster: it ends all members, restores a snapshot for each founder, and starts them.
func (c *Cluster) restoreAll(ctx context.Context, path string, bump int64) (string, error) {
	var before, after int64
	for _, m := range c.running() {
		before = max(before, m.glance(ctx).Revision)
	}
	c.traffic.Add(diagnosis.Fact{Kind: diagnosis.Restored})
	c.roles.Forget()
	c.timeline.Emptied.Store(0)
	var names []string
	err := c.replace(ctx, func(founders []*member) (err error) {
		for _, m := range founders {
			names = append(names, m.name)
		}
		// The members have no data at this point, so an interruption must not end the restore.
		after, err = Restore(context.WithoutCancel(ctx), path, bump, placesOf(founders))
		return err
	})
	if err != nil {
		return "", err
	}
	c.compareExpected(ctx, "a restore")
	said := fmt.Sprintf("%s continue from revision %d", strings.Join(names, ", "), after)
	if len(names) == 1 {
		said = fmt.Sprintf("%s continues from revision %d", names[0], after)
	}
	if before != 0 {
		said += fmt.Sprintf("; it was %d before the restore", before)
	}
	return said, nil
}

// found starts a new cluster, with the data of Settings.From if there are any.
func (c *Cluster) found(ctx context.Context) error {
	c.timeline.Emptied.Store(0)
	c.founded = time.Now()
	if c.settings.From == "" {
		return c.replace(ctx, nil)
	}
	return c.replace(ctx, func(founders []*member) error {
		_, err := Restore(ctx, c.settings.From, 0, placesOf(founders))
		return err
	})
}

func placesOf(members []*member) (places []Place) {
	for _, m := range members {
		places = append(places, m.Place())
	}
	return places
}
