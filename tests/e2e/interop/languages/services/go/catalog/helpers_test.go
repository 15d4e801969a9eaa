package catalog

import (
	"flag"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

var patience = flag.Duration("patience", time.Minute, "how long a cache may take to show a change")

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, endpoints []string, timeout time.Duration) *Catalog {
	t.Helper()
	c, err := Open(endpoints, timeout)
	check(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// add adds items with the price 1.
func add(t *testing.T, c *Catalog, names ...string) {
	t.Helper()
	for _, name := range names {
		check(t, c.SetPrice(t.Context(), name, "1"))
	}
}

func cacheOf(t *testing.T, c *Catalog) *Cache {
	t.Helper()
	cache, err := c.Cache(t.Context())
	check(t, err)
	return cache
}

func mustEqual(t *testing.T, names []string, err error, want ...string) {
	t.Helper()
	if check(t, err); !slices.Equal(names, want) {
		t.Fatalf("wrong result: %q, want %q", names, want)
	}
}

// mustShow waits until the cache has exactly the given items.
func mustShow(t *testing.T, cache *Cache, want ...string) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		if names := slices.Sorted(maps.Keys(cache.Prices())); slices.Equal(names, want) {
			return
		} else if time.Since(begin) > *patience {
			t.Fatalf("wrong result: the cache has %q, want %q", names, want)
		}
	}
}

// mustHave reads a key as the client "observer", which gets no faults from --explore.
func mustHave(t *testing.T, etcd *upkeeptest.Cluster, key, want string) {
	t.Helper()
	found, err := open(t, etcd.Client("observer"), time.Minute).get(t.Context(), key)
	check(t, err)
	if len(found.Kvs) == 0 || string(found.Kvs[0].Value) != want {
		t.Fatalf("wrong result: %s is %v, want %q", key, found.Kvs, want)
	}
}

func mustHaveNoAlarm(t *testing.T, etcd *upkeeptest.Cluster) {
	t.Helper()
	client := open(t, etcd.Client("observer"), time.Minute).client
	raised, err := client.AlarmList(t.Context())
	check(t, err)
	if len(raised.Alarms) > 0 {
		t.Fatalf("wrong result: the alarms %v are raised", raised.Alarms)
	}
}
