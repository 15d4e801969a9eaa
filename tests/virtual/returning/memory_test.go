package returning

import (
	"runtime"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A start reads the log. No part of the member may keep these entries, not even through a function that refers to what
// the start has opened. The test measures the heap of the whole process, so it must not be parallel.
func TestStartDoesNotKeepTheLog(t *testing.T) {
	const logMebibytes = 32
	virtual.Test(t, func(t *testing.T) {
		m := cluster.Start(t, cluster.Members(1)).Member(0)
		value := strings.Repeat("v", 1<<20)
		for range logMebibytes {
			if _, err := m.Client().Put(t.Context(), "large", value); err != nil {
				t.Fatal(err)
			}
		}
		m.Stop()
		stopped := liveMebibytes()
		m.Restart()
		if _, err := m.Client().Get(t.Context(), "other"); err != nil {
			t.Fatal(err)
		}
		if added := liveMebibytes() - stopped; added > logMebibytes/2 {
			t.Errorf("the member needs %d MiB after its start with a log of %d MiB", added, logMebibytes)
		}
	})
}

func liveMebibytes() int {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its buffers for one more collection
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return int(heap.HeapAlloc >> 20)
}
