package pace

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestBuckets(t *testing.T) {
	last := -1
	for us := range 200_000 {
		took := time.Duration(us) * time.Microsecond
		b := bucketOf(took)
		if b < last || b > last+1 {
			t.Fatalf("%v is in bucket %d after %d", took, b, last)
		}
		if took >= upperEnd(b) || b > 0 && took < upperEnd(b-1) {
			t.Fatalf("%v is in bucket %d, which ends at %v", took, b, upperEnd(b))
		}
		last = b
	}
	if b := bucketOf(time.Hour); b != buckets-1 || upperEnd(b) < 30*time.Second {
		t.Fatalf("an hour is in bucket %d, the last is %d and ends at %v", b, buckets-1, upperEnd(b))
	}
}

// load starts a goroutine that sends requests, with a pause of 2 ms after each, until the returned
// function is called. latency determines how long a request takes. load returns when requests have
// been sent for one second.
func load(g *Governor, latency func() time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for Sleep(ctx, 2*time.Millisecond) == nil {
			g.Begin()
			took := latency()
			time.Sleep(took)
			g.End(Read, took)
		}
	}()
	time.Sleep(time.Second)
	return func() { cancel(); <-done }
}

// work runs pieces for the given time and returns the number of completed units, and the size of
// the largest piece. A thousand units take 10 ms.
func work(g *Governor, length time.Duration, sizes Sizes) (units int, largest int) {
	job := g.Start(sizes)
	defer job.Close()
	for start := time.Now(); time.Since(start) < length; {
		n := job.Size()
		time.Sleep(time.Duration(n) * 10 * time.Microsecond)
		units, largest = units+n, max(largest, n)
		_ = job.Rest(context.Background())
	}
	return units, largest
}

var thousand = Sizes{First: 1000, Least: 10, Most: 100_000}

func TestWorkWithoutRequests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		units, largest := work(g, 10*time.Second, thousand)
		if units < 1_000_000 || units > 1_010_000 || largest != 4000 {
			t.Fatalf("completed %d units in 10s, in pieces of up to %d", units, largest)
		}
	})
}

// TestOldRequests checks that requests which have ended long before a job do not slow it down.
func TestOldRequests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		load(g, func() time.Duration { return time.Millisecond })()
		time.Sleep(time.Second)
		if units, _ := work(g, 200*time.Millisecond, thousand); units < 20_000 {
			t.Errorf("completed %d units in 200 ms, want 20,000", units)
		}
	})
}

func TestNilGovernor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var g *Governor
		g.Begin()
		g.End(Read, time.Second)
		g.Synced(time.Second)
		if units, _ := work(g, time.Second, thousand); units < 100_000 {
			t.Fatalf("completed only %d units in a second", units)
		}
	})
}

// TestPace runs the same work beside requests that it does not affect, requests that it delays, and
// requests that are slow for other reasons.
func TestPace(t *testing.T) {
	var spikes atomic.Int64
	const calm, hurt = 500 * time.Microsecond, 3 * time.Millisecond
	for _, c := range []struct {
		name        string
		latency     func(g *Governor) time.Duration
		least, most int // expected number of completed units; without rests, it would be 1,000,000
	}{
		{"undisturbed", func(*Governor) time.Duration { return calm }, 340_000, 410_000},
		{"disturbed", func(g *Governor) time.Duration {
			if g.working.Load() > 0 {
				return hurt
			}
			return calm
		}, 40_000, 120_000},
		{"spikes anyway", func(g *Governor) time.Duration {
			if n := spikes.Add(1); n%100 == 0 {
				return 40 * time.Millisecond
			}
			return calm
		}, 300_000, 410_000},
		{"slow and uneven anyway", func(g *Governor) time.Duration {
			return time.Duration(1+spikes.Add(7919)*31%60) * time.Millisecond
		}, 250_000, 410_000},
		{"slow anyway", func(*Governor) time.Duration { return 6 * time.Millisecond }, 300_000, 450_000},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				g := New(false)
				stop := load(g, func() time.Duration { return c.latency(g) })
				units, _ := work(g, 10*time.Second, thousand)
				stop()
				if units < c.least || units > c.most {
					t.Errorf("completed %d units in 10s, want %d to %d", units, c.least, c.most)
				}
			})
		})
	}
}

// TestFewRequests checks that with only a few requests per second, work gets most of the time. This
// must also hold for jobs that get only a small share of the time when there are many requests.
func TestFewRequests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() {
			for Sleep(ctx, 50*time.Millisecond) == nil {
				g.Begin()
				time.Sleep(time.Millisecond)
				g.End(Write, time.Millisecond)
			}
		}()
		time.Sleep(time.Second)
		modest := thousand
		modest.Share = 0.1
		if units, _ := work(g, 10*time.Second, modest); units < 600_000 || units > 800_000 {
			t.Errorf("completed %d units in 10s, want 600,000 to 800,000", units)
		}
	})
}

// TestRecovers checks that work speeds up again when it no longer delays requests, and that it runs
// without rest when the requests end.
func TestRecovers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		var bad atomic.Bool
		bad.Store(true)
		stop := load(g, func() time.Duration {
			if bad.Load() && g.working.Load() > 0 {
				return 20 * time.Millisecond
			}
			return time.Millisecond
		})
		work(g, 5*time.Second, thousand)
		if s := g.Stats(); s.Share > 0.2 || s.Piece > 3*time.Millisecond {
			t.Errorf("share %.2f, pieces of %v while requests are delayed", s.Share, s.Piece)
		}
		bad.Store(false)
		work(g, 20*time.Second, thousand)
		if s := g.Stats(); s.Share < mostShare || s.Piece < mostPiece {
			t.Errorf("share %.2f, pieces of %v when requests are no longer delayed", s.Share, s.Piece)
		}
		stop()
		time.Sleep(time.Second)
		if s := g.Stats(); s.Share != 1 {
			t.Errorf("share %.2f when there are no requests, want 1", s.Share)
		}
	})
}

// TestStuckRequest checks that a request in progress counts as load, even if no request completes.
func TestStuckRequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		g.Begin()
		if units, _ := work(g, 10*time.Second, thousand); units > 600_000 {
			t.Fatalf("completed %d units in 10s while a request was waiting, want at most 600,000", units)
		}
	})
}

func TestJobsDivide(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		stop := load(g, func() time.Duration { return time.Millisecond })
		results := make(chan int)
		for range 2 {
			go func() {
				units, _ := work(g, 10*time.Second, thousand)
				results <- units
			}()
		}
		a, b := <-results, <-results
		stop()
		if a+b > 420_000 || min(a, b) < 150_000 {
			t.Errorf("the jobs completed %d and %d units in 10s", a, b)
		}
		if s := g.Stats(); s.Jobs != 0 || g.working.Load() != 0 {
			t.Errorf("%d jobs left, %d of them working; want none", s.Jobs, g.working.Load())
		}
	})
}

// TestStalledJobs checks that jobs which wait for the receivers of their data do not slow down
// other jobs.
func TestStalledJobs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		stop := load(g, func() time.Duration { return time.Millisecond })
		accept, done := make(chan struct{}), make(chan struct{})
		for range 10 {
			go func() {
				job := g.Start(thousand)
				_ = job.MayWait(func() error { <-accept; return nil })
				job.Close()
				done <- struct{}{}
			}()
		}
		units, _ := work(g, 10*time.Second, thousand)
		if units < 340_000 {
			t.Errorf("completed %d units in 10s beside stalled jobs, want at least 340,000", units)
		}
		if s := g.Stats(); s.Jobs != 0 || g.working.Load() != 0 {
			t.Errorf("%d jobs count, %d of them as working; want none while all are stalled", s.Jobs, g.working.Load())
		}
		close(accept)
		for range 10 {
			<-done
		}
		stop()
		if s := g.Stats(); s.Jobs != 0 || g.working.Load() != 0 {
			t.Errorf("%d jobs left, %d of them working; want none", s.Jobs, g.working.Load())
		}
	})
}

func TestCancelled(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := New(false)
		g.Begin()
		job := g.Start(thousand)
		why := errors.New("why")
		ctx, cancel := context.WithCancelCause(context.Background())
		go func() {
			time.Sleep(100 * time.Millisecond)
			cancel(why)
		}()
		time.Sleep(90 * time.Millisecond)
		if err := job.Rest(ctx); err != why || time.Now().Nanosecond()%1e9 != 100e6 {
			t.Fatalf("Rest returned %v at %v", err, time.Now())
		}
		job.Close()
		if n := g.working.Load(); n != 0 {
			t.Fatalf("%d jobs are still working after Close", n)
		}
	})
}

// TestUntil checks that a job meets its deadline if possible, but rests as much as the deadline
// allows. After the deadline, it must rest as usual.
func TestUntil(t *testing.T) {
	for _, c := range []struct {
		name                  string
		patience, least, most time.Duration
	}{
		{"the deadline has passed", 0, 8 * time.Second, 17 * time.Second},
		{"the deadline is far away", time.Hour, 8 * time.Second, 17 * time.Second},
		{"there is little time", 5 * time.Second, 3 * time.Second, 5 * time.Second},
		{"there is too little time", time.Second, 2 * time.Second, 15 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				g := New(false)
				stop := load(g, func() time.Duration {
					if g.working.Load() > 0 {
						return 5 * time.Millisecond // every piece delays requests
					}
					return time.Millisecond
				})
				defer stop()
				ctx := Until(t.Context(), time.Now().Add(c.patience))
				job := g.Start(thousand)
				defer job.Close()
				start := time.Now()
				for done := 0; done < 100_000; { // one second of work
					n := job.Size()
					time.Sleep(time.Duration(n) * 10 * time.Microsecond)
					done += n
					job.Progress(float64(done) / 100_000)
					_ = job.Rest(ctx)
				}
				if took := time.Since(start); took < c.least || took > c.most {
					t.Errorf("the work took %v, want %v to %v", took, c.least, c.most)
				}
			})
		})
	}
}

func BenchmarkEnd(b *testing.B) {
	g := New(false)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		took := time.Duration(0)
		for pb.Next() {
			took += 977
			g.Begin()
			g.End(Read, took&(1<<22-1))
		}
	})
}
