package backups

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// untidy is a store that cannot remove unfinished uploads.
type untidy struct{ backup.Store }

func (s untidy) Sweep(ctx context.Context, before time.Time) error {
	return errors.Join(s.Store.Sweep(ctx, before), &backup.RemainsError{Reason: "grant the permission to tidy up"})
}

// If the credentials lack a permission that no backup needs, one message says so, and not the result of every backup.
func TestMissingPermissionIsReportedOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := cluster.Start(t, cluster.Members(1), cluster.Heartbeat(5*time.Second), cluster.Clients(server.Clients{
			OpenBackups: func(location string) (backup.Store, error) {
				s, err := backup.OpenStore(location)
				return untidy{s}, err
			},
		}), cluster.Configure(func(c *config.Config) {
			u := &c.Upkeep
			u.BackupTo, u.BackupFullInterval, u.BackupIncrementalInterval, u.BackupKeepCount = dir, 10*time.Minute, 10*time.Minute, 1
		}))
		time.Sleep(time.Hour)
		taken, told, removed := 0, 0, 0
		for _, e := range c.Member(0).Server().MaintenanceEvents(0) {
			if e.Type != schedulepb.Event_ENDED || e.Kind != schedulepb.Kind_BACKUP {
				continue
			}
			taken++
			if strings.Contains(e.Outcome.Message, "grant the permission to tidy up") {
				told++
			}
			if strings.Contains(e.Outcome.Message, "removed 1 old backups") {
				removed++
			}
			if strings.Contains(e.Outcome.Message, "could not be removed") {
				t.Error(e.Outcome.Message)
			}
		}
		if taken < 4 || told != 1 || removed < taken-2 {
			t.Errorf("%d backups, of which %d named the permission and %d removed an old one", taken, told, removed)
		}
	})
}
