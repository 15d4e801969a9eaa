package retention

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/lone"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// mostSamples is the number of samples in a window, with the expired one and the newest.
const mostSamples = 12

// story is a member that gets one revision per minute, so that a number of revisions is a number of minutes.
type story struct{ *lone.Member }

func newStory(t *testing.T, keep autocompact.Retention) story {
	cfg := config.Default()
	cfg.AutoCompaction = keep
	cfg.HeartbeatInterval = time.Minute // so that hours pass quickly
	return story{lone.Start(t, cfg)}
}

// startCompactor runs a Compactor until stop is called.
func (s story) startCompactor() (stop func()) {
	var loop routine.Loop
	loop.Start(Compactor{Self: s.Self}.Run)
	return loop.Stop
}

// write adds one revision per minute for the duration d.
func (s story) write(d time.Duration) {
	for range int(d / time.Minute) {
		time.Sleep(time.Minute)
		s.Put("k", "v")
	}
	synctest.Wait()
}

// follow keeps the member a follower for the duration d.
func (s story) follow(d time.Duration) {
	for range int(d / time.Minute) {
		s.Follow()
		time.Sleep(time.Minute)
	}
}

func (s story) compacted() int64 { return s.Self.Store.CompactRevision() }
func (s story) kept() int64      { return s.Self.Store.Revision() - s.compacted() }
func (s story) samples() int     { return len(s.Self.Timeline.Ages().Dated(time.Now())) }

func TestWindowKeepsYoungerRevisions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{Period: time.Hour})
		stop := s.startCompactor()
		defer stop()
		s.write(59 * time.Minute)
		if got := s.compacted(); got != -1 {
			t.Fatalf("compacted to %d before an hour was over", got)
		}
		s.write(4*time.Hour + time.Minute)
		minutes := s.kept()
		if minutes < 60 || minutes > 67 {
			t.Fatalf("%d minutes of history kept, want 60 to 67", minutes)
		}
		if s.samples() > mostSamples {
			t.Fatalf("%d samples kept", s.samples())
		}
	})
}

func TestWithoutRetentionNothingIsCompacted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{})
		stop := s.startCompactor()
		defer stop()
		s.write(48 * time.Hour)
		if got := s.compacted(); got != -1 {
			t.Errorf("compacted to %d", got)
		}
	})
}

func TestWindowSurvivesRestartsAndLeaderChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{Period: time.Hour})
		for range 30 { // each compactor runs for only 22 minutes, and the window is an hour
			stop := s.startCompactor()
			s.write(10 * time.Minute)
			s.follow(2 * time.Minute)
			s.Lead()
			s.Put("k", "v") // the revisions of these two minutes
			s.Put("k", "v")
			s.write(10 * time.Minute)
			stop()
		}
		minutes := s.kept()
		if minutes < 60 || minutes > 75 {
			t.Fatalf("%d minutes of history kept", minutes)
		}
	})
}

func TestFollowerDoesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{Period: time.Hour})
		s.write(5 * time.Minute)
		s.Follow()
		core, logs := observer.New(zap.InfoLevel) // no leader would answer a proposal, so the compactor would warn
		s.Self.Logger = zap.New(core)
		stop := s.startCompactor()
		defer stop()
		s.follow(5 * time.Hour)
		if s.samples() != 0 || s.compacted() != -1 || logs.Len() > 0 {
			t.Fatalf("a follower took samples or compacted, or tried to: %v", logs.All())
		}
	})
}

func TestRevisionModeAndRetry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{Revisions: 100})
		s.write(3 * time.Hour)
		corrupt := quota.Alarm{Member: lone.ID, Type: pb.AlarmType_CORRUPT} // makes each compaction fail
		if err := s.Self.Log.RaiseAlarm(t.Context(), corrupt); err != nil {
			t.Fatal(err)
		}
		stop := s.startCompactor()
		defer stop()
		time.Sleep(3 * time.Hour)
		if s.compacted() != -1 {
			t.Fatal("a failed compaction counted")
		}
		if err := s.Self.Log.LowerAlarms(t.Context(), []quota.Alarm{corrupt}); err != nil {
			t.Fatal(err)
		}
		s.write(6 * time.Minute)
		if kept := s.kept(); kept < 100 || kept > 105 {
			t.Fatalf("%d revisions kept, want 100 to 105", kept)
		}
	})
}

func TestNewLeaderLetsWatchersResume(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStory(t, autocompact.Retention{Revisions: 1})
		stop := s.startCompactor()
		defer stop()
		for range 5 { // the samples of earlier elections must not shorten the wait
			s.write(7 * time.Minute)
			s.Put("k", "v") // in case the last step has just compacted
			before := s.compacted()
			s.Lead()
			time.Sleep(resumeTime - time.Second)
			if got := s.compacted(); got != before {
				t.Fatalf("compacted at %d right after an election", got)
			}
			time.Sleep(2 * time.Second)
			if got, want := s.compacted(), s.Self.Store.Revision()-1; got != want {
				t.Fatalf("compacted at %d, want %d", got, want)
			}
		}
		if s.samples() > mostSamples {
			t.Errorf("%d samples kept", s.samples())
		}
	})
}

// The history is at most one interval longer than the window, whenever the leader changes, and also if the window is no
// multiple of the interval.
func TestHistoryIsAtMostOneIntervalLonger(t *testing.T) {
	for _, window := range []time.Duration{time.Hour, 61 * time.Minute} {
		virtual.Test(t, func(t *testing.T) {
			s := newStory(t, autocompact.Retention{Period: window})
			stop := s.startCompactor()
			defer stop()
			time.Sleep(time.Second) // so that no write coincides with a sample
			s.write(2 * time.Hour)
			for minute := 1; minute < 600; minute++ {
				if minute%23 == 0 {
					s.Lead()
				}
				s.write(time.Minute)
				kept := time.Duration(s.kept()) * time.Minute
				if kept < window || kept > window+autocompact.SampleInterval(window) {
					t.Fatalf("in minute %d, a retention of %v keeps %v", minute, window, kept)
				}
			}
		})
	}
}
