package integrity

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A migration drops the checksums, and etcd would serve the damaged value.
func TestMigrationRefusesDamage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := precious(t).Follower()
		time.Sleep(time.Second)
		m.Stop()
		m.DamageValue("precious")
		options := migration.Options{DataDir: m.DataDir(), Version: "3.7.0", Logger: zap.NewNop()}
		if err := migration.Run(t.Context(), options); !errors.Is(err, backend.ErrCorrupt) {
			t.Errorf("the migration returns %v", err)
		}
	})
}
