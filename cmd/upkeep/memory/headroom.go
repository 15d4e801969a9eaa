package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// By default, Go collects garbage when the heap has doubled. A busy member with few keys would collect dozens of times
// a second, and need a fifth more CPU time. A fixed headroom avoids this, but then every member fills it with garbage,
// however little it has to do. So the headroom is the amount that the member has allocated in about the last
// headroomTime, up to mostHeadroomBytes. It is never less than Go's default, and Go's memory limit still applies.
const (
	headroomTime      = time.Second
	mostHeadroomBytes = 16 << 20
)

// FollowLoad adjusts the headroom of the garbage collector after each collection, for the life of the process. GOGC in the
// environment takes precedence.
func FollowLoad() {
	if os.Getenv("GOGC") == "" {
		(&headroom{at: time.Now()}).awaitCollection()
	}
}

// headroom is the state after the last collection.
type headroom struct {
	at             time.Time
	allocatedBytes uint64  // since the process started
	recentBytes    float64 // a moving sum of the allocations; under a steady load, those of headroomTime
}

// awaitCollection creates an object that is garbage at once. The next collection finds it, and calls adjust.
func (h *headroom) awaitCollection() { runtime.AddCleanup(new(*byte), (*headroom).adjust, h) }

func (h *headroom) adjust() {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(s)
	debug.SetGCPercent(h.percent(time.Now(), s[0].Value.Uint64(), s[1].Value.Uint64()+s[2].Value.Uint64()+s[3].Value.Uint64()))
	h.awaitCollection()
}

// percent records a collection, and returns the value of GOGC for the next one. GOGC is a percentage of baseBytes.
func (h *headroom) percent(now time.Time, allocatedBytes, baseBytes uint64) int {
	const leastBaseBytes = 4 << 20 // Go's smallest heap, which grows with GOGC, too
	h.recentBytes = (h.recentBytes + float64(allocatedBytes-h.allocatedBytes)) / (1 + float64(now.Sub(h.at))/float64(headroomTime))
	h.at, h.allocatedBytes = now, allocatedBytes
	base := float64(max(baseBytes, leastBaseBytes))
	return int(100 * max(min(h.recentBytes, mostHeadroomBytes), base) / base)
}
