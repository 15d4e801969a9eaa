package backups

import (
	"context"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

func list(t *testing.T, r *backup.Repository) *backup.Inventory {
	t.Helper()
	inventory, err := r.List(context.Background())
	check(t, err)
	return inventory
}
