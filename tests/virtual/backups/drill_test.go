package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func backupsTo(dir string) cluster.Option {
	return cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir })
}

// drill lets a copy of a cluster take a backup. Then the original writes a key, and takes one too.
func drill(t *testing.T, c *cluster.Cluster, dir string) {
	file := filepath.Join(t.TempDir(), "snapshot")
	takeFull(c)
	c.Member(0).Snapshot(file)
	restored := cluster.Start(t, cluster.Members(1), cluster.Restored(file), backupsTo(dir))
	takeFull(restored)
	restored.Member(0).Kill()
	c.Put("k", "production")
	takeFull(c)
}

// reports fails unless the status of a member has a problem with the text, or no problem if the text is empty.
func reports(t *testing.T, m *cluster.Member, text string) {
	t.Helper()
	status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
	check(t, err)
	if got := strings.Join(status.Problems, "\n"); !strings.Contains(got, text) || text == "" && got != "" {
		t.Fatalf("the problems are %q, want %q", got, text)
	}
}

func verifyNewest(t *testing.T, m *cluster.Member) *upkeeppb.Backup {
	resp, err := m.UpkeepClient().VerifyBackup(t.Context(), &upkeeppb.VerifyBackupRequest{})
	check(t, err)
	time.Sleep(time.Second) // the answer comes before the end of the task, which brings the result into the status
	return resp.Backups[len(resp.Backups)-1]
}

func TestStatusWarnsWhileARestoreIsBlocked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := cluster.Start(t, backupsTo(dir))
		drill(t, c, dir)
		m := c.Leader() // it takes no backups
		reports(t, m, "would ask")
		if b := verifyNewest(t, m); b.ToRevision != 2 {
			t.Errorf("the cluster has verified %s, which is not its newest backup", b.Id)
		}
		reports(t, m, "upkeepctl backup drop --repository")
		takeFull(c)
		reports(t, m, "")
		data := inventoryOf(t, dir).Find(verifyNewest(t, m).Id).Object
		check(t, os.WriteFile(filepath.Join(dir, data.Name), make([]byte, data.SizeBytes), 0o600))
		verifyNewest(t, m)
		reports(t, m, "did not pass its verification")
		takeFull(c)
		reports(t, m, "")
	})
}

func TestFoundFromTakesTheChosenBranchOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := cluster.Start(t, cluster.Members(1), cluster.Joined(), backupsTo(dir))
		drill(t, c, dir)
		m := c.Member(0)
		id := verifyNewest(t, m).Id
		refuses := func(id, text string) {
			_, err := repositoryIn(t, dir).PlanRestore(t.Context(), backup.Target{Backup: id, Setting: "--choice"})
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("the restore returns %v, want %q", err, text)
			}
		}
		refuses("", "--choice "+id)
		wipe(m)
		m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom, cfg.FoundFromBackup = dir, id })
		m.Run()
		m.AwaitReady()
		takeFull(c)
		if got, _ := restoreTo(t, repositoryIn(t, dir), backup.Target{}); !strings.Contains(got.keys, "production") {
			t.Errorf("the new cluster has %q", got.keys)
		}
		refuses(id, "remove --choice")
	})
}

func TestOnlineRestoreReturnsAnEmptyMemberToItsRepository(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
		c := scheduled(t, dir, 1, nil)
		m := c.Member(0)
		takeFull(c)
		m.Snapshot(file)
		startEmpty(m, dir)
		waitsFor(c, "does not continue")
		reports(t, m, "does not continue")
		if resp, err := m.UpkeepClient().VerifyBackup(t.Context(), &upkeeppb.VerifyBackupRequest{}); err == nil {
			t.Errorf("a cluster without backups has verified %v", resp)
		}
		c.Restore(file)
		takeFull(c)
		reports(t, m, "")
	})
}

func TestDefaultCountsIntervals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := cluster.Start(t, cluster.Members(1), backupsTo(dir))
		takeFull(c)
		first := inventoryOf(t, dir).Backups[0]
		for range 7 {
			takeFull(c)
		}
		if inventoryOf(t, dir).Find(first.ID) == nil {
			t.Error("the first backup of the day was removed")
		}
	})
}
