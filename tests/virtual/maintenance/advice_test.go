package maintenance

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// putMany writes n keys with values of one size in a transaction.
func putMany(t *testing.T, through *cluster.Member, prefix string, n, size int) error {
	var ops []clientv3.Op
	for i := range n {
		ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix, "/", i), strings.Repeat("v", size)))
	}
	_, err := through.Client().Txn(t.Context()).Then(ops...).Commit()
	return err
}

func statusOf(t *testing.T, c *cluster.Cluster) *upkeeppb.StatusResponse {
	t.Helper()
	status, err := c.Leader().UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return status
}

// find returns the first group of a pattern in a text.
func find(t *testing.T, pattern, text string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("%q is not in the advice %q", pattern, text)
	}
	return found[1]
}

// checkPromise compares a file with the size that an advice has named, which is rounded to its unit.
func checkPromise(t *testing.T, advice string, real int64) {
	t.Helper()
	size, _ := strconv.ParseFloat(find(t, `about ([\d.]+) [KM]iB`, advice), 64)
	unit := map[string]int64{"K": 1 << 10, "M": 1 << 20}[find(t, `about [\d.]+ ([KM])iB`, advice)]
	promised := int64(size * float64(unit))
	if max(promised-real, real-promised) > unit/2+real*3/100+48<<10 {
		t.Errorf("the file has %d bytes after following the advice %q", real, advice)
	}
}

// After an alarm, each step that the status can name must leave the size that it promises, and let writes continue.
// If little room would be left, it advises a larger quota, but a recovery also succeeds without one.
func TestAdviceAfterAnAlarm(t *testing.T) {
	same := func(int) string { return "" }
	long := func(i int) string { return fmt.Sprint(i, strings.Repeat("k", 300)) }
	const fillsPages = 1950 // a defragmentation gains nothing with such values
	for _, test := range []struct {
		name, advice string
		revisions    int64 // the retention
		prefix       func(i int) string
		valueBytes   int
		deleteAll    bool
	}{
		{"half-empty pages", "gives up no history", 0, strconv.Itoa, 2100, false},
		{"expired history", "again: run `upkeepctl maintenance run recover", 5, same, fillsPages, false},
		{"history", "`upkeepctl compaction ", 0, same, fillsPages, false},
		{"data", "`upkeepctl compaction ", 0, strconv.Itoa, fillsPages, true},
		{"tombstones", "gives up no history", 0, long, 0, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				retention := autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: test.revisions}
				c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota),
					cluster.Configure(func(c *config.Config) { c.AutoCompaction = retention }))
				m, pause := c.Leader(), 200*time.Millisecond
				if strings.Contains(test.advice, "compaction") { // faster writes need a larger quota instead
					pause = time.Minute
				}
				for i := 0; putMany(t, c.Leader(), test.prefix(i), 50, test.valueBytes) == nil; i++ {
					time.Sleep(pause)
				}
				if test.deleteAll {
					if _, err := m.Client().Delete(t.Context(), "", clientv3.WithPrefix()); err != nil {
						t.Fatal(err)
					}
				}
				settled(t, m)
				advice := statusOf(t, c).WayOut
				if !strings.Contains(advice, test.advice) {
					t.Fatalf("the advice is %q", advice)
				}
				rev := m.Server().Revision()
				if test.deleteAll || strings.Contains(advice, fmt.Sprint("`upkeepctl compaction ", rev)) {
					c.Compact(rev)
				}
				run := c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER})
				if run.State != schedulepb.Run_SUCCEEDED {
					t.Fatalf("after the advice %q: %v", advice, run)
				}
				if !strings.Contains(advice, "again: run `upkeepctl maintenance policy set --quota") {
					checkPromise(t, advice, m.Status().DbSize)
				}
				c.Put("k", "v")
			})
		})
	}
}

// If the forecast advises a defragmentation, following it must end the warning.
func TestAdvisedDefragmentation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota), cluster.LongRun())
		for i := 0; c.Leader().Status().DbSizeInUse < smallQuota*92/100; i++ {
			if err := putMany(t, c.Leader(), strconv.Itoa(i), 10, 2100); err != nil {
				t.Fatal(err)
			}
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		advice := warningsOf(t, c)
		find(t, `(defragment it)`, advice)
		c.Leader().Defrag()
		checkPromise(t, advice, c.Leader().Status().DbSize)
		if time.Sleep(2 * time.Minute); warningsOf(t, c) != "" {
			t.Errorf("after the defragmentation: %s", warningsOf(t, c))
		}
	})
}
