package memory

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestHeadroomFollowsTheLoad(t *testing.T) {
	const mib = 1 << 20
	h := &headroom{}
	for _, step := range []struct {
		name                         string
		mibPerSecond, baseMiB, wants uint64 // wants is the headroom in MiB
	}{
		{"at rest", 0, 4, 4},
		{"light load", 3, 4, 4},
		{"medium load", 10, 4, 10},
		{"heavy load", 500, 4, 16},
		{"heavy load with a large heap", 500, 200, 200},
		{"medium load with a large heap", 20, 200, 200},
		{"at rest again", 0, 4, 4},
	} {
		var percent int
		for range 100 {
			percent = h.percent(h.at.Add(time.Second/4), h.allocatedBytes+step.mibPerSecond*mib/4, step.baseMiB*mib)
		}
		if got := (uint64(percent)*step.baseMiB + 50) / 100; got != step.wants {
			t.Errorf("%s: the headroom is %d MiB, want %d", step.name, got, step.wants)
		}
	}
}

// A start allocates a few megabytes in a short time. That is no load.
func TestShortBurstGetsNoHeadroom(t *testing.T) {
	h := &headroom{}
	if percent := h.percent(h.at.Add(10*time.Millisecond), 4<<20, 3<<20); percent != 100 {
		t.Errorf("GOGC is %d, want 100", percent)
	}
}

var garbage []byte

// The collector is adjusted after every collection, not only after the first.
func TestCollectorIsAdjustedAgainAndAgain(t *testing.T) {
	t.Setenv("GOGC", "")
	FollowLoad()
	await := func(what string, reached func(percent uint64) bool, step func()) {
		t.Helper()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); step() {
			if metrics.Read(s); reached(s[0].Value.Uint64()) {
				return
			}
		}
		t.Fatalf("%s, GOGC stays at %d", what, s[0].Value.Uint64())
	}
	await("under load", func(percent uint64) bool { return percent > 100 }, func() { garbage = make([]byte, 1<<20) })
	await("at rest", func(percent uint64) bool { return percent == 100 }, func() { time.Sleep(200 * time.Millisecond); runtime.GC() })
}
