package backups

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// unlisted is a store that lists none of its objects until it is repaired.
type unlisted struct {
	backup.Store
	repaired atomic.Bool
}

func (s *unlisted) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	if !s.repaired.Load() {
		return nil, nil
	}
	return s.Store.List(ctx)
}

func TestStatusWarnsWhileALocationListsNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		files, err := backup.OpenStore(t.TempDir())
		check(t, err)
		store := &unlisted{Store: files}
		open := func(string) (backup.Store, error) { return store, nil }
		c := cluster.Start(t, cluster.Members(1), cluster.Heartbeat(5*time.Second), backupsTo(files.Location()),
			cluster.Clients(server.Clients{OpenBackups: open}))
		time.Sleep(5 * time.Minute)
		reports(t, c.Member(0), "a restore would find no backup of this cluster: bad repository")
		store.repaired.Store(true)
		time.Sleep(30 * time.Minute)
		reports(t, c.Member(0), "")
	})
}
