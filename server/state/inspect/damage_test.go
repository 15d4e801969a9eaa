package inspect_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestDamagedLog checks that for a damaged log, the answer contains the entries before the damage and a description of the damage. This
// must also work without a database.
func TestDamagedLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		for i := range 10 {
			c.Put(fmt.Sprintf("key-%d", i), "v")
		}
		m := c.Member(0)
		m.Stop()
		whole := filedLogOf(t, m, &inspectpb.LogRequest{})
		file := m.LogFiles()[0]
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		damaged := []byte(strings.Replace(string(content), "key-5", "kex-5", 1))
		if err := os.WriteFile(file, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		resp := filedLogOf(t, m, &inspectpb.LogRequest{})
		if !strings.Contains(resp.Damage, file+" at offset ") || !strings.Contains(resp.Damage, "checksum") {
			t.Errorf("the damage is described as %q", resp.Damage)
		}
		shown, all := lines(resp), lines(whole)
		if len(shown) != 5 || !strings.HasSuffix(shown[4], "put key-4 (1 byte)") || len(all) != 10 {
			t.Errorf("%q of %q", shown, all)
		}
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		db := m.DatabaseFile()
		if err := os.Rename(db, db+".away"); err != nil {
			t.Fatal(err)
		}
		resp = filedLogOf(t, m, &inspectpb.LogRequest{})
		if shown := lines(resp); !strings.Contains(resp.Damage, "revisions are unknown") || len(shown) != 10 || shown[9] != "? put key-9 (1 byte)" {
			t.Errorf("damage %q, %q", resp.Damage, shown)
		}
		if err := os.Rename(db+".away", db); err != nil {
			t.Fatal(err)
		}
		m.Restart()
	})
}
