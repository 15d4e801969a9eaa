package autocompact

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fakeCluster is the replicated state as seen by one member.
type fakeCluster struct {
	mu        sync.Mutex
	leader    bool
	changed   chan struct{}
	rev       int64
	compacted int64
	ages      Record
	fail      error
}

func newFake(leader bool) *fakeCluster {
	return &fakeCluster{leader: leader, changed: make(chan struct{}), rev: 1, compacted: -1}
}

func (f *fakeCluster) IsLeader() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.leader }
func (f *fakeCluster) LeaderChanged() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}
func (f *fakeCluster) Revision() int64        { f.mu.Lock(); defer f.mu.Unlock(); return f.rev }
func (f *fakeCluster) CompactRevision() int64 { f.mu.Lock(); defer f.mu.Unlock(); return f.compacted }

func (f *fakeCluster) Now() time.Time { return time.Now() }

func (f *fakeCluster) Ages() *Record { return &f.ages }

func (f *fakeCluster) Sample(_ context.Context, now, dropBefore time.Time) error {
	f.ages.Add(Sample{Time: now, Revision: f.Revision()}, 1, f.ages.Stamp(now, dropBefore))
	return nil
}

func (f *fakeCluster) samples() []Sample { return f.ages.Dated(time.Now()) }

func (f *fakeCluster) Compact(_ context.Context, rev int64, _ string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return f.fail
	}
	f.compacted = rev
	return nil
}

func (f *fakeCluster) setLeader(leader bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = leader
	close(f.changed)
	f.changed = make(chan struct{})
}

// write adds one revision per minute for the duration d, so that a revision equals a number of minutes.
func (f *fakeCluster) write(d time.Duration) {
	for range int(d / time.Minute) {
		time.Sleep(time.Minute)
		f.mu.Lock()
		f.rev++
		f.mu.Unlock()
	}
	synctest.Wait()
}

func TestWindowKeepsYoungerRevisions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(true)
		c := StartCompactor(f, Retention{Period: time.Hour}, zap.NewNop())
		defer c.Close()
		f.write(59 * time.Minute)
		if got := f.CompactRevision(); got != -1 {
			t.Fatalf("compacted to %d before an hour was over", got)
		}
		f.write(4*time.Hour + time.Minute)
		minutes := f.Revision() - f.CompactRevision()
		if minutes < 60 || minutes > 67 {
			t.Fatalf("%d minutes of history kept, want 60 to 67", minutes)
		}
		if len(f.samples()) > samplesPerWindow+2 {
			t.Fatalf("%d samples kept", len(f.samples()))
		}
	})
}

func TestWithoutRetentionNothingIsCompacted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(true)
		c := StartCompactor(f, Retention{}, zap.NewNop())
		defer c.Close()
		f.write(48 * time.Hour)
		if got := f.CompactRevision(); got != -1 {
			t.Errorf("compacted to %d", got)
		}
	})
}

func TestWindowSurvivesRestartsAndLeaderChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(true)
		for range 30 { // each compactor runs for only 22 minutes, and the window is an hour
			c := StartCompactor(f, Retention{Period: time.Hour}, zap.NewNop())
			f.write(10 * time.Minute)
			f.setLeader(false)
			f.write(2 * time.Minute)
			f.setLeader(true)
			f.write(10 * time.Minute)
			c.Close()
		}
		minutes := f.Revision() - f.CompactRevision()
		if minutes < 60 || minutes > 75 {
			t.Fatalf("%d minutes of history kept", minutes)
		}
	})
}

func TestFollowerDoesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(false)
		c := StartCompactor(f, Retention{Period: time.Hour}, zap.NewNop())
		defer c.Close()
		f.write(5 * time.Hour)
		if len(f.samples()) != 0 || f.CompactRevision() != -1 {
			t.Fatal("a follower took samples or compacted")
		}
	})
}

func TestRevisionModeAndRetry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(true)
		f.fail = errors.New("no leader")
		c := StartCompactor(f, Retention{Revisions: 100}, zap.NewNop())
		defer c.Close()
		f.write(3 * time.Hour)
		if f.CompactRevision() != -1 {
			t.Fatal("a failed compaction counted")
		}
		f.mu.Lock()
		f.fail = nil
		f.mu.Unlock()
		f.write(6 * time.Minute)
		if kept := f.Revision() - f.CompactRevision(); kept < 100 || kept > 105 {
			t.Fatalf("%d revisions kept, want 100 to 105", kept)
		}
	})
}

func TestNewLeaderLetsWatchersResume(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFake(false)
		c := StartCompactor(f, Retention{Revisions: 1}, zap.NewNop())
		defer c.Close()
		for range 5 { // the samples of earlier elections must not shorten the wait
			f.write(7 * time.Minute)
			before := f.CompactRevision()
			f.setLeader(true)
			time.Sleep(resumeTime - time.Second)
			if got := f.CompactRevision(); got != before {
				t.Fatalf("compacted at %d right after an election", got)
			}
			time.Sleep(2 * time.Second)
			if got, want := f.CompactRevision(), f.Revision()-1; got != want {
				t.Fatalf("compacted at %d, want %d", got, want)
			}
		}
		if len(f.samples()) > samplesPerWindow+2 {
			t.Errorf("%d samples kept", len(f.samples()))
		}
	})
}

// The history is at most one interval longer than the window, whenever the leader changes, and also if the window is no
// multiple of the interval.
func TestHistoryIsAtMostOneIntervalLonger(t *testing.T) {
	for _, window := range []time.Duration{time.Hour, 61 * time.Minute} {
		virtual.Test(t, func(t *testing.T) {
			f := newFake(true)
			c := StartCompactor(f, Retention{Period: window}, zap.NewNop())
			defer c.Close()
			time.Sleep(time.Second) // so that no write coincides with a sample
			f.write(2 * time.Hour)
			for minute := 1; minute < 600; minute++ {
				if minute%23 == 0 {
					f.setLeader(true)
				}
				f.write(time.Minute)
				kept := time.Duration(f.Revision()-f.CompactRevision()) * time.Minute
				if kept < window || kept > window+SampleInterval(window) {
					t.Fatalf("in minute %d, a retention of %v keeps %v", minute, window, kept)
				}
			}
		})
	}
}
