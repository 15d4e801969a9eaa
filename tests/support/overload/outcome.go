package overload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Outcome is the effect of a scenario on the cluster.
type Outcome struct {
	// Dead lists the members that have ended, and how.
	Dead []string
	// Elections is the number of terms that started.
	Elections int
	// PeakBytes is the highest memory usage of any member, without page cache. Enforced reports whether the kernel
	// enforces the limit.
	PeakBytes int64
	Enforced  bool
	// Faults lists wrong answers, errors without a usable reason, and failures of requests that should have succeeded.
	Faults []string
	// Puts holds the latencies of small puts to the leader during the scenario.
	Puts Latencies
	// Took is the duration of the load.
	Took time.Duration
	// Answers and Refusals count the responses to the load, without the small puts. ReadBytes is the total size of the
	// complete answers to large reads.
	Answers, Refusals int
	ReadBytes         int64
}

// Latencies holds durations in ascending order.
type Latencies []time.Duration

// Quantile returns the given quantile, or 0 if there are no latencies.
func (l Latencies) Quantile(q float64) time.Duration {
	if len(l) == 0 {
		return 0
	}
	return l[min(len(l)-1, int(q*float64(len(l))))]
}

func (o *Outcome) String() string {
	return fmt.Sprintf("%v: %d answers with %d MB, %d errors; %d small puts, p99 %v; peak memory %d MiB; elections: %d; dead: %s; faults: %s",
		o.Took.Round(time.Millisecond), o.Answers, o.ReadBytes/1e6, o.Refusals, len(o.Puts), o.Puts.Quantile(0.99).Round(time.Millisecond),
		o.PeakBytes>>20, o.Elections, list(o.Dead), list(o.Faults))
}

// ReadRate returns the throughput of complete answers to large reads in bytes per second.
func (o *Outcome) ReadRate() float64 { return float64(o.ReadBytes) / o.Took.Seconds() }

func list(items []string) string {
	if len(items) == 0 {
		return "none"
	}
	return strings.Join(items, ", ")
}

// record counts the responses to a load. It is safe for concurrent use.
type record struct {
	mu        sync.Mutex
	faults    map[string]int
	answers   int
	refusals  int
	readBytes int64
}

// fault counts a fault. The text must not contain details that differ between requests, so that equal faults are
// counted together.
func (r *record) fault(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.faults == nil {
		r.faults = map[string]int{}
	}
	r.faults[fmt.Sprintf(format, args...)]++
}

// answered counts an answer to a request of the load.
func (r *record) answered(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers++
	r.readBytes += bytes
}

// refused counts an error, unless the client's own deadline has passed. An error without a clear reason is a fault.
func (r *record) refused(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	r.refusals++
	r.mu.Unlock()
	if !isClear(err) {
		r.fault("unclear error: %v", err)
	}
}

func (r *record) responses() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answers + r.refusals
}

func (r *record) listFaults() (all []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for text, times := range r.faults {
		if times > 1 {
			text += fmt.Sprintf(" (%d times)", times)
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}
