package identity

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fetchSlowly starts a member that needs about a minute to fetch a database.
func fetchSlowly(t *testing.T, c *cluster.Cluster) (m *cluster.Member, id uint64) {
	for i := range 4 {
		c.Put(fmt.Sprint("large", i), strings.Repeat("v", 1<<20))
	}
	c.WaitApplied()
	m = c.Member(0)
	id = m.Server().ID()
	m.Stop()
	succeed(t, os.WriteFile(m.DatabaseFile(), []byte(strings.Repeat("not a database. ", 4096)), 0o600))
	c.NarrowLink(m, 80<<10)
	m.Run()
	return m, id
}

func TestFetchingMemberIsNotReplaced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.JoinMember()
		replaceSoon(t, c)
		m, id := fetchSlowly(t, c)
		if time.Sleep(30 * time.Second); isReady(m) {
			t.Fatal("the transfer was too fast for this test")
		}
		c.NarrowLink(m, 0)
		if m.AwaitReady(); m.Server().ID() != id {
			t.Error("the member was replaced")
		}
	})
}

// The others fail during the transfer, and stay away until it has been given up. The one that returns is a majority
// together with the fetching member, so its flag must not act.
func TestFailedFetchIsRepeated(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		m, id := fetchSlowly(t, c)
		time.Sleep(35 * time.Second)
		kill(c.Members()[1:]...)
		c.NarrowLink(m, 0)
		time.Sleep(132 * time.Second)
		c.Member(1).Reconfigure(force)
		c.Member(1).Run()
		if m.AwaitReady(); m.Server().ID() != id {
			t.Error("the member was replaced")
		}
	})
}
