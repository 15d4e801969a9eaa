package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// slowBucket is a store whose uploads take a while. If hangs is set, they make no progress until it is cleared.
type slowBucket struct {
	backup.Store
	takes time.Duration
	hangs *atomic.Bool
}

func (b slowBucket) Put(ctx context.Context, name string, expected int64, write func(io.Writer) error) error {
	for left := b.takes; left > 0; {
		if err := routine.Sleep(ctx, time.Second); err != nil {
			return err
		}
		if !b.hangs.Load() {
			pace.Advanced(ctx)
			left -= time.Second
		}
	}
	return b.Store.Put(ctx, name, expected, write)
}

// startWithBucket starts a cluster that recovers automatically, and has begun a slow backup.
func startWithBucket(t *testing.T, takes time.Duration, hangs *atomic.Bool, more ...cluster.Option) *cluster.Cluster {
	dir := t.TempDir()
	c := cluster.Start(t, append(more, cluster.Quota(smallQuota), unchecked(), cluster.Clients(server.Clients{
		OpenBackups: func(location string) (backup.Store, error) {
			s, err := backup.OpenStore(location)
			return slowBucket{s, takes, hangs}, err
		},
	}), cluster.Configure(func(c *config.Config) {
		c.Upkeep.RecoverNoSpace, c.Upkeep.BackupTo = true, dir
		c.Upkeep.Settle = time.Second
	}))...)
	c.Wait("the backup begins", func() bool { return c.Leader().OpenTask().GetKind() == schedulepb.Kind_BACKUP })
	return c
}

// churn overwrites data that takes three quarters of the quota when it is packed, and more than all of it in the pages
// that bbolt gives it. So the file fills up every few seconds. churn returns the longest time that a write took.
func churn(t *testing.T, through *cluster.Member, writes int) (longest time.Duration) {
	t.Helper()
	for i := range writes {
		start := time.Now()
		if err := putMany(t, through, fmt.Sprint(i%22), 50, 2100); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
		longest = max(longest, time.Since(start))
		if _, err := through.Client().Compact(t.Context(), through.Server().Revision()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second / 4)
	}
	return longest
}

// grow replaces a value by a larger one, which cannot reuse the free pages, and compacts the history. So the file
// grows, and its content does not.
func grow(ctx context.Context, through *cluster.Member, i int) error {
	resp, err := through.Client().Put(ctx, "report", strings.Repeat("v", 200_000+i%100*5000))
	if err == nil {
		_, err = through.Client().Compact(context.WithoutCancel(ctx), resp.Header.Revision)
	}
	return err
}

func TestBackupGivesWay(t *testing.T) {
	longrun.Only(t)
	for name, hanging := range map[string]bool{"a bucket that hangs": true, "a slow bucket": false} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var hangs atomic.Bool
				hangs.Store(hanging)
				c := startWithBucket(t, 6*time.Second, &hangs)
				longest := churn(t, c.Leader(), 80)
				if !hanging { // the writes must outlast the second attempt
					churn(t, c.Leader(), 40)
				}
				results := map[schedulepb.Outcome_Result]int{}
				for _, e := range c.Events(0) {
					if e.Type == schedulepb.Event_ENDED && e.Kind == schedulepb.Kind_BACKUP {
						results[e.Outcome.Result]++
					}
				}
				gaveWay, done := results[schedulepb.Outcome_CANCELLED], results[schedulepb.Outcome_DONE]
				if gaveWay == 0 || results[schedulepb.Outcome_FAILED] > 0 || hanging && longest >= 4*time.Second ||
					!hanging && done == 0 {
					t.Errorf("a write took %v, and the backups ended as %v:\n%s",
						longest, results, c.EventLines(c.Events(0)))
				}
			})
		})
	}
}

// If the member with the open task freezes, the others make room without a task.
func TestTaskOfASilentMemberIsIgnored(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithBucket(t, time.Hour, new(atomic.Bool))
		leader, open := c.Leader(), c.Leader().OpenTask()
		for _, m := range c.Members() {
			if m.Server().ID() == open.Member {
				m.Pause()
				defer m.Resume()
			}
		}
		if longest := churn(t, leader, 30); longest >= 4*time.Second {
			t.Errorf("a write took %v", longest)
		}
		events := c.EventLines(leader.Server().MaintenanceEvents(0))
		if !strings.Contains(events, "defragmenting without a task") {
			t.Errorf("the history does not name the exception:\n%s", events)
		}
	})
}

// The second attempt of a backup does not give way while it makes progress. Writes then wait, and say so.
func TestWaitingWritesAreExplained(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		c := startWithBucket(t, time.Hour, new(atomic.Bool), cluster.Members(1), cluster.Logger(zap.New(core)))
		m := c.Leader()
		var err error
		for i := 0; err == nil && i < 500; i++ {
			ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
			err = grow(ctx, m, i)
			cancel()
			time.Sleep(time.Second)
		}
		if !errors.Is(err, rpctypes.ErrTooManyRequests) || len(c.Alarms()) > 0 {
			t.Fatalf("a write with a short deadline: %v; the alarms are %v", err, c.Alarms())
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		ended := make(chan error)
		go func() { ended <- grow(ctx, m, 99) }()
		time.Sleep(15 * time.Second)
		mentions(t, c, "writes to m0 wait for room", "the backup of m0")
		if err := <-ended; !errors.Is(err, rpctypes.ErrTooManyRequests) {
			t.Errorf("a write with a long deadline: %v", err)
		}
		lines := logs.FilterMessage("writes are waiting for room").All()
		if len(lines) == 0 || !strings.Contains(fmt.Sprint(lines[len(lines)-1].Context), "the backup of m0") {
			t.Errorf("the log has %v", lines)
		}
	})
}
