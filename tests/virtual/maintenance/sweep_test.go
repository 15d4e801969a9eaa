package maintenance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// shape describes the content of a database: objects of one size, with heartbeats between them.
type shape struct {
	objects, valueBytes int
	largeBytes          int // of one more value; 0 for none
	usersAndLeases      int
}

func (s shape) String() string {
	return fmt.Sprintf("%dx%d+%d,%d_users", s.objects, s.valueBytes, s.largeBytes, s.usersAndLeases)
}

// shapes returns two special shapes, and then values from an eighth of a page to three pages.
func shapes() []shape {
	all := []shape{
		{objects: 10_000, valueBytes: 200, largeBytes: 1_400_000},
		{objects: 3000, valueBytes: 700, usersAndLeases: 1000},
	}
	for size := 512; size <= 3*4096; size += 100 {
		all = append(all, shape{objects: 3_000_000 / size, valueBytes: size})
	}
	return all
}

var (
	sweepSteps   = []string{"overwrite", "delete", "compact", "defragment", "restart"}
	sweepLayouts = []layout{ownLayout, etcdLayout, release6Layout}
)

// sweepCase returns the case with a number. The numbers go through every combination of a shape, a layout and an order
// of the steps. Neighboring numbers differ in all three, so that a short run sees a bit of everything.
func sweepCase(number uint64) (s shape, l layout, order []string) {
	const orders, stride = 120, 10_007 // the stride is a prime
	all := shapes()
	n := int(number % uint64(len(all)*len(sweepLayouts)*orders) * stride)
	s, n = all[n%len(all)], n/len(all)
	l, n = sweepLayouts[n%len(sweepLayouts)], n/len(sweepLayouts)
	for left := slices.Clone(sweepSteps); len(left) > 0; {
		i := n % len(left)
		n /= len(left)
		order = append(order, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return s, l, order
}

// TestSweep takes databases of many shapes through maintenance in many orders. After each step, the account must equal
// a census of the file. A compaction must not need more pages, and a defragmentation must leave the predicted size. In
// the end, the quota is lowered until the content takes almost 80 % of it, and no write may be refused.
//
// Random data rarely has many values of exactly the size at which pages go wrong, so this test does not draw them.
func TestSweep(t *testing.T) {
	first, single := longrun.Seed(t)
	end := virtual.RealTime() + longrun.Length(t, 0)
	run := func(name string, s shape, l layout, order []string) {
		t.Run(fmt.Sprintf("%s/%v/%s/%s", name, s, l, strings.Join(order, ",")), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { sweep(t, s, l, order) })
		})
	}
	least := uint64(3)
	fixed := append([]shape{{objects: 2000, valueBytes: 1400}, {objects: 1000, valueBytes: 2800}}, shapes()[:2]...)
	if testing.Short() || virtual.RaceDetector {
		least, fixed = 0, fixed[:1]
	}
	for seed := first; seed < first+least || single || virtual.RealTime() < end; seed++ {
		s, l, order := sweepCase(seed)
		if run(fmt.Sprint("seed=", seed), s, l, order); single {
			return
		}
	}
	for i, s := range fixed {
		order := []string{"defragment", "restart", "compact", "overwrite", "delete"}
		run("fixed", s, sweepLayouts[i%len(sweepLayouts)], order)
	}
}

func sweep(t *testing.T, s shape, l layout, order []string) {
	c := cluster.Start(t, cluster.Members(1), cluster.LogSegments(1<<20))
	m := c.Leader()
	s.create(t, m)
	restartWith(t, m, l)
	checkAccount(t, m, "at the start")
	wide := l == release6Layout // whether the file has leaves that a compaction splits
	for _, step := range order {
		before := settled(t, m)
		switch step {
		case "overwrite":
			s.write(t, m, 4)
		case "delete":
			if _, err := m.Client().Delete(t.Context(), "objects/3/", clientv3.WithPrefix()); err != nil {
				t.Fatal(err)
			}
		case "compact":
			c.Compact(m.Server().Revision())
			after := settled(t, m)
			if !wide && after.InUse > before.InUse+before.InUse/50 {
				t.Errorf("the compaction takes the pages in use from %d to %d bytes", before.InUse, after.InUse)
			}
			checkPrediction(t, "after the compaction", before.Account.PackedData, after.Account.Packed)
		case "defragment":
			m.Defrag()
			checkPrediction(t, "after the defragmentation", before.Account.Packed, m.Status().DbSize)
			wide = false
		case "restart":
			restartWith(t, m, ownLayout)
		}
		checkAccount(t, m, "after the step "+step)
	}
	keepsPromise(t, c, s, l)
}

// keepsPromise overwrites everything several times, in a quota that the content fills to 79 %.
func keepsPromise(t *testing.T, c *cluster.Cluster, s shape, l layout) {
	m := c.Leader()
	s.write(t, m, 1)
	m.Reconfigure(func(c *config.Config) {
		c.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 1}
		c.Upkeep.RecoverNoSpace = true
	})
	c.Compact(m.Server().Revision())
	m.Defrag()
	// The retention keeps the values that the last write has replaced, and the next write needs room, too.
	content := m.Status().DbSize + 2*int64(max(s.largeBytes, 2*sweepTxnBytes))
	m.Reconfigure(func(c *config.Config) { c.QuotaBackendBytes = content * 100 / 79 })
	restartWith(t, m, l)
	for _, every := range []int{3, 1, 2} {
		s.write(t, m, every)
	}
	time.Sleep(10 * time.Second)
	if f := settled(t, m); f.NoSpace || f.File >= f.Quota {
		t.Errorf("at 79 %% of the quota: %v\n%s", f, c.EventLines(c.Events(0)))
	}
	checkAccount(t, m, "near the quota")
}

func (s shape) create(t *testing.T, m *cluster.Member) {
	for i := range s.usersAndLeases {
		name := fmt.Sprint("user-with-a-long-name-", i)
		_, err := m.Client().UserAddWithOptions(t.Context(), name, "", &clientv3.UserAddOptions{NoPassword: true})
		if err != nil {
			t.Fatal(err)
		}
		lease, err := m.Client().Grant(t.Context(), 100_000)
		if err == nil && i%10 == 0 {
			_, err = m.Client().Revoke(t.Context(), lease.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.write(t, m, 1)
}

const sweepTxnBytes = 50_000

// write writes one of every few objects, a heartbeat after every fifth of them, and the large value.
func (s shape) write(t *testing.T, m *cluster.Member, every int) {
	t.Helper()
	var ops []clientv3.Op
	send := func() {
		if _, err := m.Client().Txn(t.Context()).Then(ops...).Commit(); err != nil {
			t.Fatalf("%v: %v", err, m.Server().Figures())
		}
		ops = nil
	}
	value := strings.Repeat("v", s.valueBytes)
	for i := 0; i < s.objects; i += every {
		ops = append(ops, clientv3.OpPut(fmt.Sprintf("objects/%d/%d", i%7, i), value))
		if i/every%5 == 0 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("beat/", len(ops)), "alive"))
		}
		if len(ops) >= 100 || len(ops)*s.valueBytes >= sweepTxnBytes {
			send()
		}
	}
	if send(); s.largeBytes > 0 {
		ops = append(ops, clientv3.OpPut("report", strings.Repeat("v", s.largeBytes)))
		send()
	}
}
