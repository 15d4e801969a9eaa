package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// After a clean stop, a member with a large database starts before it has checked all pages. If it then finds damage,
// it starts again, and repairs the database as it would have at the first start. The disks of virtual members have no
// syncs, and so no seals.
func TestDamageFoundAfterStart(t *testing.T) {
	c := proc.Start(t, proc.Build(t, "upkeep"), 1)
	m, client := c.Members[0], c.Client()
	key := func(i int) string { return fmt.Sprintf("<%03d>", i) }
	for i := range backend.LargeBytes>>20 + 2 {
		if _, err := client.Put(t.Context(), key(i), strings.Repeat("v", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	m.Stop()
	m.Restart()
	wait.Until(t, "the check after the start", func() bool { return strings.Contains(m.Output(), "checked the pages") })
	m.Stop()

	// Change the IDs of the leaves that begin with one of eight keys.
	database := filepath.Join(m.DataDir, "member", "snap", "db")
	data, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	for i := 40; i < 48; i++ {
		for at := 0; at < len(data); at += os.Getpagesize() {
			if bytes.Contains(data[at:at+200], []byte(key(i))) {
				data[at] ^= 1
			}
		}
	}
	if err := os.WriteFile(database, data, 0o600); err != nil {
		t.Fatal(err)
	}
	m.Restart()
	wait.Until(t, "the repair", func() bool { return strings.Contains(m.Output(), "rebuilding it from the log") })
	if !strings.Contains(m.Output(), "the member must start again") {
		t.Errorf("the member does not say why it has started again:\n%s", m.Output())
	}
	wait.ForSuccess(t, "the value in a damaged leaf", func() error {
		got, err := client.Get(t.Context(), key(44))
		if err == nil && (got.Count != 1 || len(got.Kvs[0].Value) != 1<<20) {
			t.Fatalf("%d keys, or a wrong value", got.Count)
		}
		return err
	})
}
