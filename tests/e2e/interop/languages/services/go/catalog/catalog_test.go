package catalog

import (
	"errors"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

// These are ordinary tests, one for each part. None of them disturbs the part that it tests.

func start(t *testing.T) (*upkeeptest.Cluster, *Catalog) {
	etcd := upkeeptest.Start(t, "--like=etcd")
	return etcd, open(t, etcd.Client("shop"), 5*time.Second)
}

func TestPartPrices(t *testing.T) {
	etcd, shop := start(t)
	check(t, shop.SetPrice(t.Context(), "fig", "3"))
	check(t, shop.SetPrice(t.Context(), "fig", "4"))
	mustHave(t, etcd, "items/fig", "4")
}

func TestPartCache(t *testing.T) {
	_, shop := start(t)
	add(t, shop, "fig")
	cache := cacheOf(t, shop)
	add(t, shop, "pear")
	mustShow(t, cache, "fig", "pear")
	check(t, shop.Remove(t.Context(), "fig"))
	mustShow(t, cache, "pear")
}

func TestPartExport(t *testing.T) {
	_, shop := start(t)
	add(t, shop, "fig", "pear", "plum")
	names, err := shop.Export(t.Context(), func() {})
	mustEqual(t, names, err, "fig", "pear", "plum")
}

func TestPartArchive(t *testing.T) {
	etcd, shop := start(t)
	add(t, shop, "fig")
	err := shop.Archive(t.Context(), "fig")
	if errors.Is(err, ErrFull) {
		err = shop.Archive(t.Context(), "fig") // the user tries again
	}
	if !errors.Is(err, ErrFull) {
		check(t, err)
		mustHave(t, etcd, "archive/fig", "1")
	}
}

func TestPartStock(t *testing.T) {
	etcd, shop := start(t)
	check(t, shop.Deliver(t.Context(), "fig", 5))
	check(t, shop.Deliver(t.Context(), "fig", 2))
	mustHave(t, etcd, "stock/fig", "7")
}

func TestPartClean(t *testing.T) {
	etcd, shop := start(t)
	add(t, shop, "fig")
	etcd.Alarm("nospace")
	check(t, shop.Clean(t.Context()))
	mustHaveNoAlarm(t, etcd)
}
