package soak

import (
	"context"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/soak"
)

// The results are meaningful only with at least this many samples and requests.
const (
	fewestSamples  = 12
	fewestRequests = 1000
)

// patience is the timeout of each wait. It allows for a slow, busy machine.
const patience = 2 * time.Minute

func TestSoak(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	c := proc.Start(t, proc.Build(t, "upkeep"), 3, "--snapshot-count=2000", "--snapshot-catchup-entries=1000")
	warmUp(t, c)
	idle := measureAll(t, c, 0)

	start, length := time.Now(), longrun.Length(t, 0)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l := startLoad(ctx, c)
	samples := make([][]soak.Sample, len(c.Members))
	every := max(length/100, 250*time.Millisecond)
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	// A test that is not a long one ends as soon as there are enough samples and requests.
	for time.Since(start) < length || len(samples[0]) < fewestSamples || l.requests.Load() < fewestRequests {
		if time.Since(start) > length+patience {
			t.Fatalf("only %d requests and %d samples in %v", l.requests.Load(), len(samples[0]), length+patience)
		}
		<-ticker.C
		for i, s := range measureAll(t, c, time.Since(start)) {
			samples[i] = append(samples[i], s)
		}
	}
	cancel()
	l.work.Wait()
	report(t, c, samples)
	t.Logf("%d requests, %d failed, %d events in %v", l.requests.Load(), l.failed.Load(), l.events.Load(), time.Since(start).Round(time.Second))
	if failed := l.failed.Load(); failed*20 > l.requests.Load() {
		t.Errorf("%d of %d requests failed, which is too many for a meaningful result", failed, l.requests.Load())
	}
	if early := l.early.Load(); early > 0 {
		t.Errorf("%d requests did not find their lease, less than %v after its renewal", early, leaseTTL)
	}
	calmDown(t, c, idle)
}

// warmUp runs the load for a second, so that each member has allocated the memory and the goroutines that it reuses
// later. Then it waits until the numbers of goroutines and descriptors no longer fall.
func warmUp(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	startLoad(ctx, c).work.Wait()
	// Members close connections a moment after their clients have gone. Without this wait, the numbers of an idle
	// member would be too high.
	for low := measureAll(t, c, 0); ; {
		time.Sleep(300 * time.Millisecond) // between two measurements
		now := measureAll(t, c, 0)
		steady := true
		for i := range now {
			steady = steady && now[i].Goroutines >= low[i].Goroutines && now[i].Descriptors >= low[i].Descriptors
		}
		if low = now; steady {
			return
		}
	}
}

func measureAll(t *testing.T, c *proc.Cluster, at time.Duration) []soak.Sample {
	t.Helper()
	var out []soak.Sample
	for _, m := range c.Members {
		s, err := measure(m.Pid(), m.DataDir, m.ClientURL)
		if err != nil {
			t.Fatalf("%s: %v", m.Name, err)
		}
		s.At = at
		out = append(out, s)
	}
	return out
}

// report judges the samples of each member, except for the first third, which belongs to the warm-up.
func report(t *testing.T, c *proc.Cluster, samples [][]soak.Sample) {
	t.Helper()
	for i, m := range c.Members {
		all := samples[i]
		settled := all[len(all)/3:]
		t.Logf("%s: %v", m.Name, settled[0])
		t.Logf("%s: %v", m.Name, settled[len(settled)-1])
		for _, grown := range soak.Judge(settled) {
			t.Errorf("%s: %s", m.Name, grown)
			for _, s := range settled {
				t.Log(s)
			}
		}
	}
}

// calmDown waits until the numbers of goroutines and descriptors are back at those of the idle members. It allows a few
// more, for connections between members that are opened on first use.
func calmDown(t *testing.T, c *proc.Cluster, idle []soak.Sample) {
	t.Helper()
	const moreGoroutines, moreDescriptors = 12, 6
	var left string
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		left = ""
		for i, s := range measureAll(t, c, 0) {
			if s.Goroutines > idle[i].Goroutines+moreGoroutines || s.Descriptors > idle[i].Descriptors+moreDescriptors {
				left += c.Members[i].Name + " had, when idle before the load: " + idle[i].String() + "; now: " + s.String() + "\n"
			}
		}
		if left == "" {
			return
		}
	}
	t.Error("goroutines or descriptors remain after all clients have disconnected:\n" + left)
}
