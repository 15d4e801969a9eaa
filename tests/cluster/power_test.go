package cluster_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// outages cuts the power of one member again and again.
type outages struct {
	t      *testing.T
	c      *cluster.Cluster
	m      *cluster.Member
	cuts   uint64
	server *server.Server // of m, which stays valid when m is killed
	hit    []string       // the files during whose syncs the power has failed
	// written is the number of acknowledged calls of write.
	written int
}

func startOutages(t *testing.T, options ...cluster.Option) *outages {
	c := cluster.Start(t, append(options, cluster.LosePages())...)
	o := &outages{t: t, c: c, m: c.Member(len(c.Members()) - 1)}
	o.write(t.Context(), c.Client())
	return o
}

// write writes several pages.
func (o *outages) write(ctx context.Context, client *clientv3.Client) {
	if _, err := client.Put(ctx, fmt.Sprintf("k%04d", o.written), strings.Repeat("v", 6000)); err == nil {
		o.written++
	}
}

// numbers matches the parts of a path that differ each time.
var numbers = regexp.MustCompile(`[0-9a-f]{6,}|[0-9]+`)

// atEachSync runs an operation again and again, each time with a power cut at another of its syncs, and finally with one after its
// end. It counts only the syncs of files that match the pattern. The member must recover from each cut.
func (o *outages) atEachSync(pattern string, operation func(context.Context)) {
	o.t.Helper()
	counts := regexp.MustCompile(pattern)
	tried := map[string]int{} // the number of syncs of each file that have had their cut
	for completed := false; !completed; {
		o.cuts++
		o.server = o.m.Server()
		hits, seen := len(o.hit), map[string]int{}
		failed := o.m.CutPowerAt(o.cuts, func(path string) bool {
			file := numbers.ReplaceAllString(path, "")
			if seen[file]++; !counts.MatchString(path) || seen[file] <= tried[file] {
				return false
			}
			tried[file]++
			o.hit = append(o.hit, path)
			return true
		})
		ctx, cancel := context.WithTimeout(o.t.Context(), 5*time.Minute)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			operation(ctx)
		}()
		select {
		case <-failed:
		case <-ended:
		}
		cancel()
		o.m.Kill()
		<-ended
		completed = len(o.hit) == hits
		o.m.Restart()
		o.check()
	}
}

func (o *outages) check() {
	o.t.Helper()
	o.c.WaitApplied()
	resp, err := o.m.Client().Get(o.t.Context(), "k0000", clientv3.WithRange(fmt.Sprintf("k%04d", o.written)), clientv3.WithCountOnly())
	if err != nil || resp.Count != int64(o.written) {
		o.t.Fatalf("after the cuts at %v, %d keys are expected: %v, %v", o.hit, o.written, resp, err)
	}
	o.c.CheckHashes()
}

// mustHaveHit checks that the power has failed during a sync of a file that matches each pattern.
func (o *outages) mustHaveHit(patterns ...string) {
	o.t.Helper()
	for _, pattern := range patterns {
		if !slices.ContainsFunc(o.hit, regexp.MustCompile(pattern).MatchString) {
			o.t.Errorf("the power has never failed during a sync of %s, only of %v", pattern, o.hit)
		}
	}
}

func TestPowerCutDuringCommit(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Members(1))
		client := o.m.NewClient()
		for range 8 {
			o.atEachSync("/db$", func(ctx context.Context) {
				o.write(ctx, client)
				o.write(ctx, client)
				time.Sleep(150 * time.Millisecond) // until the commit
			})
		}
		o.mustHaveHit("^member/snap/db$")
	})
}

func TestPowerCutDuringDefragmentation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.Settle = 0 }))
		client := o.m.NewClient()
		defragment := func(ctx context.Context) {
			_, _ = client.Defragment(ctx, o.m.ClientURL()) // fails if the power does
		}
		o.atEachSync(`/db\.tmp`, defragment)
		for range 3 {
			o.atEachSync("/snap/$", defragment)
		}
		o.mustHaveHit(`/db\.tmp`, "^member/snap/$")
	})
}

// The copy fits only after the free pages have become holes.
func TestPowerCutWhileHolesAreMade(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.Settle = 0 }))
		client := o.m.NewClient()
		for range 20 {
			o.write(t.Context(), client)
			o.c.Put("history", strings.Repeat("v", 200_000))
		}
		o.c.Compact(o.m.Server().Revision())
		o.m.LeaveOnDisk(1 << 20)
		var err error
		o.atEachSync("/db$", func(ctx context.Context) { _, err = client.Defragment(ctx, o.m.ClientURL()) })
		if err != nil && !o.m.Server().Figures().DiskNeeds.GetMakesHoles() {
			t.Skip("this file system has no holes")
		}
		if size := o.m.Status().DbSize; size > 2<<20 {
			t.Errorf("the file still has %d bytes: %v", size, err)
		}
		o.mustHaveHit("^member/snap/db$")
	})
}

func TestPowerCutDuringStateTransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 4, 1, -1
		}))
		o.c.MoveLeader(o.c.Member(0))
		client := o.c.Member(0).Client()
		o.atEachSync("/snap/", func(ctx context.Context) {
			o.c.Partition(o.m)
			for range 10 {
				_, _ = client.Put(ctx, "other", "v") // the member need not have it
			}
			time.Sleep(200 * time.Millisecond) // until the log is compacted
			o.c.LoseMessages(o.c.Member(0), o.m)
			o.c.Heal()
			time.Sleep(2 * time.Second)
		})
		o.mustHaveHit(`\.snap\.db$`, "^member/snap/$")
	})
}

func TestPowerCutDuringRebuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t)
		o.atEachSync("/snap/", func(ctx context.Context) {
			_, _ = o.server.Rebuild(ctx, repair.Options{}) // fails if the power does
		})
		o.mustHaveHit("^member/snap/$")
	})
}

func TestPowerCutDuringOnlineRestore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Members(1))
		o.atEachSync("restore|/$", func(ctx context.Context) {
			// Fails if the power does.
			_, _ = o.server.RestoreOnline(ctx, restore.Options{ToRevision: o.server.Revision()})
		})
		o.mustHaveHit("^safety/before-restore", `/tmp-restore\.db$`, `\.restore\.db$`, "^member/snap/$")
	})
}

func TestPowerCutDuringCheckpoint(t *testing.T) {
	if testing.Short() || virtual.RaceDetector {
		t.Skip("a checkpoint needs 100,000 changes")
	}
	virtual.Test(t, func(t *testing.T) {
		o := startOutages(t, cluster.Members(1), cluster.LongRun(), cluster.Configure(func(c *config.Config) { c.MaxTxnOps = 1000 }))
		var puts []clientv3.Op
		for i := range 1000 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(i), ""))
		}
		for range 101 {
			if _, err := o.m.Client().Txn(t.Context()).Then(puts...).Commit(); err != nil {
				t.Fatal(err)
			}
		}
		o.atEachSync("checkpoint|/snap/$", func(context.Context) { time.Sleep(70 * time.Second) })
		o.mustHaveHit("checkpoint")
	})
}

func TestPowerCutDuringFirstStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LosePages())
		m := c.Member(0)
		for n, left := 1, 0; left == 0; n++ {
			m.Stop()
			m.Wipe()
			m.Repaired()
			left = n
			m.CutPowerAt(uint64(n), func(string) bool { left--; return left == 0 })
			_ = m.TryStart() // fails if the power does
			m.Kill()
			m.Restart()
		}
	})
}

// Without this test, the others could pass because nothing is ever lost.
func TestPowerCutLosesPages(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := cluster.Start(t, cluster.Members(1), cluster.LosePages()).Member(0)
		file := filepath.Join(m.DataDir(), "pages")
		write := func(page string) {
			if err := os.WriteFile(file, []byte(strings.Repeat(page, 8*4096)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var left []string
		for _, seed := range []uint64{1, 2, 3, 4, 1} {
			m.Stop()
			write("o")
			m.Launch()
			write("n")
			m.CutPowerAt(seed, func(string) bool { return false })
			m.Kill()
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			left = append(left, strings.NewReplacer(strings.Repeat("o", 4096), "O", strings.Repeat("n", 4096), "N").Replace(string(data)))
			m.Launch()
		}
		mixed := func(pages string) bool { return strings.Contains(pages, "O") && strings.Contains(pages, "N") }
		if left[0] != left[4] || !slices.ContainsFunc(left, mixed) || !regexp.MustCompile("^[ON]{40}$").MatchString(strings.Join(left, "")) {
			t.Errorf("the old and new pages after each cut are %.40q; want a mix of whole pages that depends only on the seed", left)
		}
	})
}
