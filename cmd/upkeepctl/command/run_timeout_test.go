package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// mustEndAfter runs a command that follows a run. It checks the virtual time that this takes, and the output.
func mustEndAfter(t *testing.T, c *cluster.Cluster, line string, want time.Duration, says ...string) {
	t.Helper()
	n, start := &network{t: t, host: c.Network().Host("127.0.9.9")}, time.Now()
	_, out, errOut := n.run(line, "--endpoints", c.Leader().ClientURL())
	if took := time.Since(start); took < want || took > want+15*time.Second {
		t.Errorf("%s has ended after %v instead of %v:\n%s", line, took, want, out+errOut)
	}
	mustSay(t, out+errOut, says...)
}

// A recovery fails after a minute if a member is down or waits for its disk. If no member observes a fault, it ends at
// its timeout, and says what it waits for. It succeeds when it is repeated after the fault.
func TestRecoveryEndsAtAFaultOrAtItsTimeout(t *testing.T) {
	stalls := func(stage stall.Stage) func(*cluster.Member) {
		return func(m *cluster.Member) { m.Stall(stage, time.Hour) }
	}
	for _, story := range []struct {
		name string
		harm func(*cluster.Member)
		ends time.Duration
		says []string
	}{
		{"down", (*cluster.Member).Kill, time.Minute, []string{"does not answer"}},
		{"commit", stalls(stall.Commit), time.Minute, []string{"cannot commit to its database", "check its disk"}},
		{"copy", stalls(stall.Copy), 3 * time.Minute, []string{"did not finish in time", "is still open"}},
		// The cause is the compaction, or a defragmentation if large pages have left enough free space.
		{"applier", stalls(stall.Applier), 3 * time.Minute, []string{"did not finish in time: "}},
	} {
		t.Run(story.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, _ *network) {
				c := cluster.Start(t, cluster.Quota(smallQuota))
				fillUp(t, c, 1)
				m := c.Follower()
				story.harm(m)
				defer m.EndStalls()
				runAt(t, c, fmt.Sprint("compaction ", c.Leader().Server().Revision()))
				mustEndAfter(t, c, "maintenance run recover --follow --timeout 3m", story.ends, story.says...)
				if m.EndStalls(); !m.Running() {
					m.Restart()
				}
				runAt(t, c, "maintenance run recover --follow")
				c.Put("k", "v")
			})
		})
	}
}

// An automatic recovery does without a member that cannot commit, as it does without one that is down.
func TestRecoveryDoesWithoutAMemberThatCannotCommit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Quota(smallQuota))
		fillUp(t, c, 1)
		m := c.Follower()
		m.Stall(stall.Commit, time.Hour)
		defer m.EndStalls()
		runAt(t, c, fmt.Sprint("compaction ", c.Leader().Server().Revision()))
		time.Sleep(untilStallIsReported)
		runAt(t, c, "maintenance policy set --auto-recover-nospace")
		c.Wait("the end of the alarm", func() bool { return len(c.Alarms()) == 0 })
		runAt(t, c, "put k v")
	})
}

// slowStore takes some time before it stores its first file.
type slowStore struct {
	backup.Store
	from time.Time
}

func (s slowStore) Put(ctx context.Context, name string, size int64, write func(io.Writer) error) error {
	if err := routine.Sleep(ctx, time.Until(s.from)); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, size, write)
}

// slowBackups delays backups until the time that end has when they begin.
func slowBackups(end *time.Time) cluster.Option {
	return cluster.Clients(server.Clients{OpenBackups: func(location string) (backup.Store, error) {
		s, err := backup.OpenStore(location)
		return slowStore{s, *end}, err
	}})
}

// The default timeout lets a task finish, unless it belongs to a recovery. A timeout that was given does not.
func TestTimeoutOfALongTask(t *testing.T) {
	const taskTakes = 62 * time.Minute
	for _, story := range []struct {
		line string
		ends time.Duration
		says string
	}{
		{"maintenance run defrag --cluster --follow", taskTakes, "succeeded"},
		{"backup run --repository " + t.TempDir(), taskTakes, "succeeded"},
		{"maintenance run defrag --cluster --follow --timeout 1h", time.Hour, "did not finish in time"},
		{"maintenance run recover --follow", time.Hour, "did not finish in time"},
	} {
		inVirtualTime(t, func(t *testing.T, _ *network) {
			var end time.Time
			c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.Heartbeat(5*time.Second),
				slowBackups(&end))
			fillUp(t, c, 1)
			m := c.Leader()
			c.Compact(m.Server().Revision())
			end = time.Now().Add(taskTakes)
			m.Stall(stall.Copy, taskTakes)
			defer m.EndStalls()
			mustEndAfter(t, c, story.line, story.ends, story.says)
		})
	}
}

// A run also ends on time while it waits for the task of another run, or for the pause after that task.
func TestTimeoutOfARunThatWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Hour }))
		m := c.Leader()
		c.Put("k", strings.Repeat("v", 1<<20)) // an empty database has nothing to copy
		time.Sleep(time.Second)                // until the value is in the file
		m.Stall(stall.Copy, time.Hour)
		defer m.EndStalls()
		_, err := m.UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		if err != nil {
			t.Fatal(err)
		}
		const line = "maintenance run defrag --cluster --follow --timeout 30s"
		mustEndAfter(t, c, line, 30*time.Second, "did not finish in time: it waits for the defrag task")
		m.EndStalls()
		c.Wait("the end of the task", func() bool { return m.OpenTask() == nil })
		mustEndAfter(t, c, line, 30*time.Second, "did not finish in time")
	})
}

// A task that has outlived its run blocks all others. The run can no longer be cancelled, so the error names a remedy.
func TestCancelAfterTheTimeout(t *testing.T) {
	repository := t.TempDir()
	inVirtualTime(t, func(t *testing.T, _ *network) {
		end := time.Now().Add(time.Hour)
		c := cluster.Start(t, cluster.Members(1), slowBackups(&end))
		c.Put("k", "v")
		mustEndAfter(t, c, "backup run --timeout 30s --repository "+repository, 30*time.Second, "is still open")
		for _, line := range []string{"maintenance cancel", "maintenance cancel 1"} {
			mustEndAfter(t, c, line, 0, "`upkeepctl maintenance pause --endpoints", "`upkeepctl maintenance resume")
		}
		runAt(t, c, "maintenance pause")
		runAt(t, c, "maintenance resume")
		runAt(t, c, "maintenance run defrag --cluster --follow --timeout 1m")
	})
}

// Slow commits do not keep a run from starting, even if one of the members is always in the middle of a long one.
func TestRunBesideSlowCommits(t *testing.T) {
	const commitTakes = 24 * time.Second
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t)
		client := c.Leader().Client()
		var writer routine.Loop
		writer.Start(func(ctx context.Context) {
			for routine.Sleep(ctx, time.Second) == nil {
				_, _ = client.Put(ctx, "k", "v") // the last one is cancelled
			}
		})
		defer writer.Stop()
		for _, m := range c.Members() {
			var disk routine.Loop
			disk.Start(func(ctx context.Context) {
				for ctx.Err() == nil {
					m.Stall(stall.Commit, commitTakes)
					_ = routine.Sleep(ctx, commitTakes+time.Nanosecond) // the waiting commit passes in between
				}
			})
			defer m.EndStalls()
			defer disk.Stop()
			time.Sleep(commitTakes / 3)
		}
		runAt(t, c, "maintenance run defrag --cluster --follow --timeout 5m")
	})
}

// The status prints these commands without a timeout, so they must wait for work that takes long.
func TestLongWorkOutlastsTheDefaultTimeout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t)
		c.Put("k", "old")
		c.Put("k", "new")
		c.Leader().Stall(stall.Compaction, 20*time.Second)
		mustEndAfter(t, c, "compaction 3 --physical", 20*time.Second, "compacted revision 3")
		c.Leader().Stall(stall.Commit, 20*time.Second)
		c.Put("k", "v")
		time.Sleep(time.Second) // until the commit has begun
		mustEndAfter(t, c, "defrag", 19*time.Second, "Finished defragmenting")
		c.Leader().Stall(stall.Commit, 20*time.Second)
		c.Put("k", "v")
		time.Sleep(time.Second)
		mustEndAfter(t, c, "defrag --command-timeout 1s", time.Second, "Failed to defragment")
		time.Sleep(time.Minute)
		c.Follower().Kill()
		mustEndAfter(t, c, "defrag --cluster", 5*time.Second, "Failed to defragment", "Finished defragmenting")
	})
}
