package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func gcPercent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// With the high setting, a restore or a defragmentation would need several times the memory.
func TestOnlyTheFirstCollectionIsDelayed(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	t.Setenv("GOGC", "100")
	delayFirstCollection()
	if got := gcPercent(); got != 100 {
		t.Fatalf("the user's GOGC=100 was changed to %d", got)
	}

	t.Setenv("GOGC", "")
	runtime.GC() // completes a collection that may be running
	delayFirstCollection()
	if got := gcPercent(); got <= 100 {
		t.Fatalf("GOGC is %d before the first collection", got)
	}
	runtime.GC()
	for deadline := time.Now().Add(time.Minute); gcPercent() != 100; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("GOGC is still %d after the first collection", gcPercent())
		}
	}
}
