package janitor

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

// These are the recipes for a maintenance job in docs/testing-maintenance.md.

func TestRecipeThreshold(t *testing.T) {
	etcd, tool := startWithHistory(t)
	check(t, tool.Clean(t.Context()))
	mustBeSmall(t, etcd)
}

func TestRecipeInTurn(t *testing.T) {
	etcd, tool := startWithHistory(t)
	etcd.Fail("blocked", upkeeptest.Only("defragment"), upkeeptest.By(3*time.Second))
	check(t, tool.Clean(t.Context()))
	mustHaveTakenTurns(t, etcd)
}

func TestRecipeTimeout(t *testing.T) {
	etcd, tool := startWithHistory(t)
	etcd.Fail("blocked", upkeeptest.Only("defragment"), upkeeptest.By(5*time.Minute))
	tool.Timeout = 3 * time.Second
	mustFail(t, tool.Clean(t.Context()), context.DeadlineExceeded)
	mustHaveTakenTurns(t, etcd)
}

func TestRecipeQuota(t *testing.T) {
	etcd, tool := start(t, "--", "--quota-backend-bytes=1000000")
	fill(t, etcd)
	for _, member := range []string{"1", "2", "3"} {
		mustFail(t, tool.Disarm(t.Context()), ErrFull)
		etcd.RestartWith(member, "--quota-backend-bytes=100000000")
	}
	check(t, tool.Disarm(t.Context()))
	check(t, write(t, etcd, 1))
}

func TestRecipeBackup(t *testing.T) {
	etcd, tool := startWithHistory(t)
	file := filepath.Join(t.TempDir(), "backup.db")
	etcd.Fail("lost-answer", upkeeptest.Only("snapshot"))
	check(t, tool.Backup(t.Context(), file))
	etcd.Restore(upkeeptest.Name(file))
	mustHaveKey(t, etcd)
}
