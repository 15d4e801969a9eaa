package maintenance

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// follow executes the commands in a warning.
func follow(t *testing.T, c *cluster.Cluster, warning string) {
	t.Helper()
	t.Log(warning)
	if strings.Contains(warning, "`upkeepctl compaction ") {
		rev, _ := strconv.ParseInt(find(t, `upkeepctl compaction (\d+)`, warning), 10, 64)
		c.Compact(rev)
	}
	p := &schedulepb.Policy{}
	if strings.Contains(warning, "--retention ") {
		keep, _ := time.ParseDuration(find(t, `--retention (\w+)`, warning))
		p.Retention = new(int64(keep))
	}
	if strings.Contains(warning, "--quota ") {
		quota, _ := humanize.ParseBytes(find(t, `--quota (\w+)`, warning))
		p.Quota = int64(quota)
	}
	if strings.Contains(warning, "--auto-recover-nospace") {
		p.Recover = &schedulepb.RecoverPolicy{AutoRecoverNospace: true}
	}
	setSpacePolicy(t, c, p)
}

func setSpacePolicy(t *testing.T, c *cluster.Cluster, p *schedulepb.Policy) {
	t.Helper()
	if _, err := c.Leader().UpkeepClient().SetPolicy(t.Context(), &upkeeppb.SetPolicyRequest{Policy: p}); err != nil {
		t.Fatal(err)
	}
}

// addHistory adds history at a rate that fills smallQuota in about an hour.
func addHistory(t *testing.T, c *cluster.Cluster, minutes int) {
	t.Helper()
	for minute := range minutes {
		if err := putMany(t, c.Leader(), "hot", 60, 900); err != nil {
			t.Fatalf("in minute %d of %d: %v", minute, minutes, err)
		}
		time.Sleep(time.Minute)
	}
}

func warningsOf(t *testing.T, c *cluster.Cluster) string {
	return strings.Join(statusOf(t, c).Problems, "\n")
}

// inEachMode runs a test with each way of keeping too much history, with and without automatic recovery. The race
// detector gets only one way, because each takes minutes with it.
func inEachMode(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	for name, mode := range map[string]struct {
		retention autocompact.Retention
		least     time.Duration
	}{
		"no time":        {retention: autocompact.Retention{Mode: autocompact.CompactPeriodic}},
		"no revisions":   {retention: autocompact.Retention{Mode: autocompact.CompactRevision}},
		"a day":          {retention: autocompact.Retention{Mode: autocompact.CompactPeriodic, Period: 24 * time.Hour}},
		"many revisions": {retention: autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 1000}},
		"a minimum": {autocompact.Retention{
			Mode: autocompact.CompactPeriodic, Period: 24 * time.Hour,
		}, 5 * time.Hour},
	} {
		if virtual.RaceDetector && name != "a day" {
			continue
		}
		for _, automatic := range []bool{false, true} {
			if mode.least > 0 && !automatic {
				continue
			}
			t.Run(fmt.Sprintf("%s,recovery=%t", name, automatic), func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					test(t, cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.LongRun(),
						cluster.LogSegments(1<<20), cluster.Configure(func(c *config.Config) {
							c.AutoCompaction = mode.retention
							c.Upkeep.RecoverNoSpace, c.Upkeep.MinRetention = automatic, mode.least
						})))
				})
			})
		}
	}
}

// Whether an operator follows the forecast early or late, no write is refused, and the warning ends.
func TestAdvisedRetention(t *testing.T) {
	longrun.Only(t)
	for name, minutes := range map[string]int{"early": 20, "late": 42} {
		t.Run(name, func(t *testing.T) {
			if name == "early" {
				longrun.Only(t)
			}
			inEachMode(t, func(t *testing.T, c *cluster.Cluster) {
				addHistory(t, c, minutes)
				follow(t, c, warningsOf(t, c))
				addHistory(t, c, 75)
				if text := warningsOf(t, c); strings.Contains(text, "is full in") {
					t.Errorf("after following the advice: %s", text)
				}
			})
		})
	}
}

// A file that is nearly full and does not grow gets advice on its history, or on its data.
func TestAdviceForANearlyFullFile(t *testing.T) {
	longrun.Only(t)
	inEachMode(t, func(t *testing.T, c *cluster.Cluster) {
		fill := func(prefix func(int) string) string {
			for i := 0; c.Leader().Server().Figures().Account.Packed < smallQuota*82/100; i++ {
				if err := putMany(t, c.Leader(), prefix(i), 50, 1950); err != nil {
					t.Fatal(err)
				}
				time.Sleep(200 * time.Millisecond)
			}
			time.Sleep(time.Minute)
			return warningsOf(t, c)
		}
		ends := func(warning string) {
			if time.Sleep(2 * time.Minute); warningsOf(t, c) != "" {
				t.Fatalf("after following %q: %s", warning, warningsOf(t, c))
			}
		}
		warning := fill(func(int) string { return "hot" })
		follow(t, c, find(t, `(.* of its content is history.*)`, warning))
		ends(warning)

		setSpacePolicy(t, c, nil)
		c.Compact(c.Put("k", "v"))
		c.Leader().Defrag()
		warning = fill(strconv.Itoa)
		find(t, `(is current data.* --quota 8MiB)`, warning)
		setSpacePolicy(t, c, &schedulepb.Policy{Quota: 2 * smallQuota})
		ends(warning)
		setSpacePolicy(t, c, nil)
		deleted, err := c.Leader().Client().Delete(t.Context(), "1", clientv3.WithPrefix())
		if err != nil {
			t.Fatal(err)
		}
		c.Compact(deleted.Header.Revision)
		ends(warning)
	})
}

// A retention that would fit does not end the warning if the file is full before the first compaction.
func TestRetentionThatBeginsTooLate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.LongRun())
		addHistory(t, c, 30)
		c.SetRetention(40 * time.Minute)
		addHistory(t, c, 10)
		follow(t, c, find(t, `(.*is full in.*)`, warningsOf(t, c)))
		addHistory(t, c, 60)
	})
}

// Clients such as Kubernetes compact by themselves. If they keep too much, the advised retention must take over.
func TestAdviceIfClientsCompact(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.LongRun())
		addHistory(t, c, 35)
		c.Compact(3)
		addHistory(t, c, 10)
		follow(t, c, find(t, `(.*the compactions of its clients.*)`, warningsOf(t, c)))
		addHistory(t, c, 75)
	})
}

func TestAdviceIsGivenOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(smallQuota), cluster.Retention(24*time.Hour), cluster.LongRun())
		addHistory(t, c, 10)
		mentions(t, c, "m0", "m1", "m2")
		if text := warningsOf(t, c); strings.Count(text, "To prevent an alarm") != 1 {
			t.Errorf("the problems are:\n%s", text)
		}
		for putMany(t, c.Leader(), "hot", 50, 1950) == nil {
			time.Sleep(200 * time.Millisecond)
		}
		if text := statusOf(t, c).WayOut; strings.Count(text, "To accept writes again") != 1 {
			t.Errorf("the advice is %q", text)
		}
	})
}

func TestForecastSparesIncrementalBackups(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.LongRun())
		setSpacePolicy(t, c, &schedulepb.Policy{Backup: &schedulepb.BackupPolicy{
			Enabled: true, Destination: t.TempDir(), IncrementalInterval: int64(time.Hour),
		}})
		addHistory(t, c, 20)
		find(t, `(--quota .* --retention 2h .* incremental backups need)`, warningsOf(t, c))
	})
}
