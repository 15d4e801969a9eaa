package command

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

func TestBackupsContinueInAPause(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		repository := t.TempDir()
		c := cluster.Start(t, cluster.Heartbeat(time.Second), backupsTo(repository))
		runAt(t, c, policySet+"--backup-keep-count 1")
		runAt(t, c, "backup run --full")
		runAt(t, c, "maintenance pause")
		rev := c.Put("k", "in the pause")
		time.Sleep(6 * time.Minute)
		prints(t, c, "restore --dry-run --from "+repository, fmt.Sprintf("Revision %d,", rev))
		fulls := func() int {
			list, _ := runAt(t, c, "backup list")
			return strings.Count(list, ", full,")
		}
		before := fulls()
		prints(t, c, "backup run --full --detach", "Task ")
		prints(t, c, "backup run --full", "is a healthy follower", "full backup of revisions")
		if n := fulls(); n != before+2 {
			t.Errorf("%d full backups in the pause, want %d", n, before+2)
		}
		refusedAt(t, c, "backup run --repository relative")
		mustSay(t, refusedAt(t, c, "maintenance run defrag --cluster"), "maintenance is paused")
		runAt(t, c, "maintenance resume")
		runAt(t, c, "backup run --full")
		if n := fulls(); n != 1 {
			t.Errorf("%d full backups after the pause, want 1", n)
		}
	})
}
