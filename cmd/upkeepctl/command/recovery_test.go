package command

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

func backupsTo(dir string) cluster.Option {
	return cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir })
}

func TestRestoreWithHistoryKeepsTheQuotaAndNamesTheRetention(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		repository, dir, file := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), backupsTo(repository))
		runAt(t, c, policySet+"--retention 2h")
		runAt(t, c, "backup run --full")
		runAt(t, c, policySet+"--retention 1h --quota 32MiB")
		runAt(t, c, "backup run")
		c.Leader().Snapshot(file)
		for _, line := range []string{
			"restore --from " + repository + " --data-dir " + dir,
			"snapshot restore " + file + " --data-dir " + t.TempDir(),
		} {
			_, notes := runAt(t, c, line+" --bump-revision 0")
			mustSay(t, notes, "`upkeepctl maintenance policy set --retention 1h`")
		}
		db, err := os.ReadFile(filepath.Join(dir, "member", "snap", "db"))
		trailer := sha256.Sum256(db)
		if err := errors.Join(err, os.WriteFile(file, append(db, trailer[:]...), 0o600)); err != nil {
			t.Fatal(err)
		}
		c = cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.Restored(file))
		if quota := c.Leader().Status().DbSizeQuota; quota != 32<<20 {
			t.Errorf("the restored cluster has a quota of %d bytes", quota)
		}
	})
}

// The snapshot has the original's samples of revisions. They must not hide the original's later revisions.
func TestRestoreToATimeBeforeARecovery(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		repository, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
		c := cluster.Start(t, cluster.Members(1), cluster.Retention(time.Minute), backupsTo(repository))
		c.Put("k", "evening")
		runAt(t, c, "backup run --full")
		c.Put("k", "night")
		time.Sleep(7 * time.Second)
		c.Leader().Snapshot(file)
		want := c.Put("k", "noon")
		time.Sleep(2 * time.Second)
		noon := time.Now().UTC().Format(time.RFC3339)
		time.Sleep(2 * time.Second)
		c.Put("k", "disaster")
		runAt(t, c, "backup run")
		c.Leader().Kill()
		c = cluster.Start(t, cluster.Members(1), cluster.Restored(file), backupsTo(repository))
		runAt(t, c, "backup run")
		prints(t, c, "restore --dry-run --from "+repository+" --at "+noon, fmt.Sprintf("Revision %d,", want))
	})
}

func TestStatusNamesBranchesBeyondAllLimits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		repository, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
		c := cluster.Start(t, cluster.Members(1), backupsTo(repository))
		runAt(t, c, "backup run")
		var status string
		for older := range 3 { // the number of branches before the direct predecessor
			c.Leader().Snapshot(file)
			c.Leader().Kill()
			c = cluster.Start(t, cluster.Members(1), cluster.Restored(file), backupsTo(repository))
			runAt(t, c, "backup run")
			if status, _ = runAt(t, c, "maintenance status"); strings.Count(status, "backup drop") != older {
				t.Fatalf("after %d recoveries:\n%s", older+1, status)
			}
		}
		mustSay(t, status, "This gives up")
		c.Leader().RaiseAlarm(etcdserverpb.AlarmType_NOSPACE)
		if cure, _ := runAt(t, c, "maintenance status"); strings.Contains(cure, "backup drop") {
			t.Errorf("the commands that end an alarm remove backups:\n%s", cure)
		}
		paste(t, c, status)
		if _, branches := runAt(t, c, "backup list"); strings.Count(branches, "Branch ") != 2 {
			t.Errorf("after the advice:\n%s", branches)
		}
	})
}
