package catalog

import (
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

// These are the recipes of docs/testing-maintenance.md.

func TestRecipeWatcher(t *testing.T) {
	etcd, shop := start(t)
	other := open(t, etcd.Client("other"), 5*time.Second)
	add(t, shop, "fig", "pear")
	cache := cacheOf(t, shop)
	etcd.Disconnect("shop")
	check(t, other.Remove(t.Context(), "fig"))
	add(t, other, "plum") // a compaction keeps the last revision, so the deletion must not be the last
	etcd.Compact()
	etcd.Heal()
	mustShow(t, cache, "pear", "plum")
}

func TestRecipeWindow(t *testing.T) {
	etcd := upkeeptest.Start(t, "--like=etcd", "--", "--auto-compaction-retention=1s")
	shop := open(t, etcd.Client("shop"), 5*time.Second)
	add(t, shop, "fig", "pear", "plum")
	pause := sync.OnceFunc(func() { add(t, shop, "fig"); etcd.Advance(10 * time.Second) })
	names, err := shop.Export(t.Context(), pause) // calls pause after the first page
	mustEqual(t, names, err, "fig", "pear", "plum")
}

func TestRecipeNoSpace(t *testing.T) {
	etcd, shop := start(t)
	add(t, shop, "fig")
	etcd.Alarm("nospace")
	if err := shop.Archive(t.Context(), "fig"); err != ErrFull {
		t.Fatal(err)
	}
	mustHave(t, etcd, "items/fig", "1")
}

func TestRecipeDefragmentation(t *testing.T) {
	etcd := upkeeptest.Start(t, "--like=etcd")
	shop := open(t, etcd.Client("shop"), time.Second)
	etcd.Lead("2")
	etcd.Defrag(upkeeptest.Member("1"), upkeeptest.By(30*time.Second))
	check(t, shop.SetPrice(t.Context(), "fig", "3"))
}

func TestRecipeRestore(t *testing.T) {
	etcd, shop := start(t)
	add(t, shop, "fig")
	etcd.Snapshot()
	add(t, shop, "pear", "plum")
	cache := cacheOf(t, shop)
	etcd.Restore()
	mustShow(t, cache, "fig")
}

func TestRecipeJob(t *testing.T) {
	etcd, shop := start(t)
	add(t, shop, "fig")
	etcd.Alarm("nospace")
	etcd.Fail("lost-answer", upkeeptest.Only("compact"))
	etcd.Fail("unavailable", upkeeptest.Only("defragment"), upkeeptest.Member("2"))
	check(t, shop.Clean(t.Context()))
	mustHaveNoAlarm(t, etcd)
}

func TestRecipeEmbed(t *testing.T) {
	etcd := upkeeptest.Start(t, "--like=etcd")        // was: e, err := embed.StartEtcd(cfg); <-e.Server.ReadyNotify()
	shop := open(t, etcd.Client("shop"), time.Second) // was: e.Clients[0].Addr().String()
	etcd.Stop("1")
	check(t, shop.SetPrice(t.Context(), "fig", "3"))
}
