package backups

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestUnmounted: while the file system of the repository is not mounted, no backup may be written to its mount point,
// not even after a member was killed during a backup. The events must state the reason. After mounting, backups
// continue.
func TestUnmounted(t *testing.T) {
	base := t.TempDir()
	dir, elsewhere := filepath.Join(base, "mount"), filepath.Join(base, "mounted")
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 1, nil)
		writeFor(t, c, 10*time.Minute)
		before := len(inventoryOf(t, dir).Backups)
		check(t, os.Rename(dir, elsewhere))
		c.Member(0).Kill()
		c.Member(0).Restart()
		writeFor(t, c, 10*time.Minute)
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory was created: %v", err)
		}
		if events := c.EventLines(c.Events(0)); !strings.Contains(events, "ended backup m0 failed: backup: the repository is missing") {
			t.Errorf("no event says why there is no backup:\n%s", events)
		}
		check(t, os.Rename(elsewhere, dir))
		writeFor(t, c, 25*time.Minute)
		inventory := inventoryOf(t, dir)
		if n := len(inventory.Backups) - before; n < 1 || len(inventory.Problems) > 0 {
			t.Errorf("%d backups after the repository was mounted again, problems %v", n, inventory.Problems)
		}
		if m := inventory.Backups[before]; m.Kind != backup.Incremental {
			t.Errorf("the first backup after that is a %s backup: %s", m.Kind, m.Reason)
		}
	})
}

// TestUnmountedAfterAnInterruption: a machine stops during a backup. When the machine starts again, the file system of
// the repository is not mounted. The scheduled backups must not create a new repository in the mount point, because the
// cluster has already used one there.
func TestUnmountedAfterAnInterruption(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 1, nil)
		writeFor(t, c, 7*time.Minute)
		m := c.Member(0)
		m.SlowDisk(time.Second) // so the member is killed before it records the end of the backup
		c.WaitFor(time.Hour, "a backup that is under way", func() bool {
			task := m.OpenTask()
			return task.GetKind() == schedulepb.Kind_BACKUP && task.Incarnation != 0
		})
		m.Kill()
		m.SlowDisk(0)
		check(t, os.RemoveAll(dir))
		m.Restart()
		writeFor(t, c, 10*time.Minute)
		events := c.EventLines(c.Events(0))
		if !strings.Contains(events, "ended backup m0 interrupted") {
			t.Errorf("no backup was interrupted:\n%s", events)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory was created: %v\n%s", err, events)
		}
	})
}
