package integrity

import (
	"fmt"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// An online restore keeps the users and roles. If they are damaged, the member could never apply its log entry.
func TestOnlineRestoreWithDamagedRole(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m, file := irreparable(t)
		m.DamageValue("treasurer")
		check(t, c)
		if advice := fmt.Sprint(m.Status().Errors); !strings.Contains(advice, "upkeepctl snapshot restore") {
			t.Errorf("the advice is %s", advice)
		}
		info, err := snapshot.Status(t.Context(), file, snapshot.FileOptions{})
		if err != nil {
			t.Fatal(err)
		}
		options := restore.Options{Snapshot: file, Confirm: fmt.Sprintf("%x", info.Hash)}
		if _, err := m.Server().RestoreOnline(t.Context(), options); err == nil {
			t.Error("the restore has kept the damaged role")
		}
		c.Put("still", "running")
	})
}
