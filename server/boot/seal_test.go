package boot_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// After a clean stop, a member with a large database starts before it has checked all pages. If it then finds damage,
// it starts again, and repairs the database as it would have at the first start.
func TestDamageFoundAfterStart(t *testing.T) {
	if testing.Short() {
		t.Skip("writes more than 128 MiB")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		const keys = backend.LargeBytes>>20 + 2
		for i := range keys {
			c.Put(fmt.Sprintf("<%03d>", i), strings.Repeat("v", 1<<20))
		}
		m.Stop()
		// Change the IDs of the leaves that begin with one of eight keys.
		data, err := os.ReadFile(m.DatabaseFile())
		if err != nil {
			t.Fatal(err)
		}
		for i := 40; i < 48; i++ {
			for at := 0; at < len(data); at += os.Getpagesize() {
				if data[at] != 'v' && bytes.Contains(data[at:at+200], fmt.Appendf(nil, "<%03d>", i)) {
					data[at] ^= 1
				}
			}
		}
		if err := os.WriteFile(m.DatabaseFile(), data, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := m.TryStart(); err != nil {
			t.Fatal(err)
		}
		<-m.Server().Done()
		if err := m.Server().Err(); !errors.Is(err, server.ErrStartAgain) || !errors.Is(err, backend.ErrCorrupt) {
			t.Fatalf("the member has stopped with %v", err)
		}
		m.Restart()
		setAside(t, m)
		if value, _ := c.Get("<044>"); len(value) != 1<<20 {
			t.Errorf("the value has %d bytes", len(value))
		}
	})
}
