package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// In these tests, the client is a tool that performs maintenance.

// awaitLine waits until the timeline of a program contains a text. That does not move the clock.
func awaitLine(t *testing.T, c *engine.Cluster, want string) {
	t.Helper()
	var text string
	vclock.Await(t.Context(), time.Minute, func() bool {
		text = Must(c.Do(t.Context(), verbs.Command{Verb: "timeline", FromProgram: true}))
		return strings.Contains(text, want)
	})
	HasLines(t, text, want)
}

func TestFrozenClockFinishesACompaction(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) {
		FrozenLikeEtcd(s)
		s.Configure = func(cfg *config.Config) { cfg.CompactionBatchLimit = 2 }
	})
	for range 20 {
		Put(t, client, "k")
	}
	begin := *Status(t, c).Time
	Must(client.Compact(Request(t), Put(t, client, "k")))
	awaitLine(t, c, "m1,m2,m3  compacted the history")
	awaitLine(t, c, "clock 1")
	if passed := Status(t, c).Time.Sub(begin); passed > time.Second/2 {
		t.Errorf("the clock has run for %v, beyond the end of the deletion", passed)
	}
	mustShow(t, c, `\(10 more writes\)`)
	Do(t, c, "reset")
	text := Must(c.Do(t.Context(), verbs.Command{Verb: "timeline", FromProgram: true}))
	if strings.Contains(text, "clock") {
		t.Errorf("the next test inherits the hint:\n%s", text)
	}
}

func TestOwnDefragmentationBlocks(t *testing.T) {
	c, client := Start(t, FrozenLikeEtcd)
	// defragment returns while the member is blocked.
	defragment := func(ctx context.Context, member int) <-chan error {
		Do(t, c, "fail blocked only=defragment by=9m")
		result := make(chan error, 1)
		go func() { _, err := client.Defragment(ctx, c.Endpoints()[member-1]); result <- err }()
		vclock.Await(t.Context(), time.Minute, func() (blocked bool) {
			c.Bubble().Run(func() { blocked = c.Parts().Fleet.All()[member-1].Blocked() })
			return blocked
		})
		return result
	}
	patient := defragment(t.Context(), 1)
	Put(t, ConnectTo(t, c, 3), "k")
	overtaken := defragment(Request(t), 2)
	mustShow(t, c, "defragment m1 -> no answer yet", "m1 and m2 were defragmented at the same time")
	Do(t, c, "advance 9m1s")
	if err := <-patient; err != nil {
		t.Errorf("the call without a timeout returned %v", err)
	}
	if err := <-overtaken; !strings.Contains(fmt.Sprint(err), "deadline exceeded") {
		t.Errorf("the call with a timeout of 5 minutes returned %v", err)
	}

	ctx, giveUp := context.WithCancel(t.Context())
	abandoned := defragment(ctx, 3)
	if giveUp(); !errors.Is(<-abandoned, context.Canceled) {
		t.Error("the call has not waited for its member")
	}
	Refused(t, c, "defrag 3 by=1s", "still being defragmented")
	Do(t, c, "reset")
	Put(t, ConnectTo(t, c, 3), "k")
}

func TestTimelineOfAJob(t *testing.T) {
	c, client := Start(t, FrozenLikeEtcd)
	endpoints := c.Endpoints()
	Do(t, c, "remove 3")
	Do(t, c, "defrag") // the files have the same size afterwards
	for _, endpoint := range endpoints[:2] {
		Must(client.Defragment(Request(t), endpoint))
	}
	mustShow(t, c, "defragment m1", " m1 +starts to", " m1 +defragmented", "defragment m2", " m2 +starts to")
	if text := Do(t, c, "timeline"); strings.Contains(text, "Possible cause") {
		t.Errorf("a correct job is blamed:\n%s", text)
	}
}

// The deletion of 20 MiB takes two of our pieces, but only one of etcd's batches.
func TestLargeValuesStayInUseLikeEtcd(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) { FrozenLikeEtcd(s); s.Members = 1 })
	putMegabytes(t, client, 20)
	Must(client.Compact(Request(t), Put(t, client, "large")))
	Do(t, c, "advance 5s")
	inUse := func() int64 { return Must(client.Status(Request(t), c.Endpoints()[0])).DbSizeInUse }
	before := inUse()
	Put(t, client, "k")
	if after := inUse(); before < 19<<20 || after > 1<<20 {
		t.Errorf("%d bytes are in use before the next write, and %d after it", before, after)
	}
}

// On etcd, a write waits for the first batch of a compaction, so its commit shows the space of this batch.
func TestWriteDuringACompactionShowsItsSpace(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) { FrozenLikeEtcd(s); s.Members = 1 })
	putMegabytes(t, client, 20)
	revision := Put(t, client, "large")
	Do(t, c, "slow-disk 1 10ms") // so that the deletion outlasts the write
	c.Bubble().Run(func() {
		inside := c.Parts().Fleet.Client()
		Must(inside.Compact(context.Background(), revision))
		Must(inside.Put(context.Background(), "k", ""))
	})
	Do(t, c, "advance 5s")
	if inUse := Must(client.Status(Request(t), c.Endpoints()[0])).DbSizeInUse; inUse > 1<<20 {
		t.Errorf("%d bytes are in use", inUse)
	}
}

func TestSplitFlags(t *testing.T) {
	want := []string{"--a", "1", "--rule=used > 50%", "-b"}
	if got := engine.SplitFlags(strings.Join(want, " ")); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProcessesAcceptRealTime(t *testing.T) {
	p, _ := Drive(t)
	Do(t, p.Cluster, "clock 1")
	Refused(t, p.Cluster, "clock 0", "not possible with processes")
}
