package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestManyExpireEvenly lets ten thousand leases expire at the same moment. Each must be delivered once, at a rate of a
// thousand a second, and another lease must remain renewable meanwhile.
func TestManyExpireEvenly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := disk{}
		l := openFake(t, d, Config{})
		defer l.Close()
		l.Promote(1, 0)
		const n = 10_000
		for id := range int64(n) {
			if _, err := l.Grant(d, id+1, 10); err != nil {
				t.Fatal(err)
			}
		}
		start := time.Now().Add(10 * time.Second)
		if _, err := l.Grant(d, n+1, 15); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(start))
		perTick := make([]int, 21)
		seen := make(map[int64]bool)
		for len(seen) < n {
			select {
			case due := <-l.Expired():
				ids := due.Items
				tick := int(time.Since(start) / (500 * time.Millisecond))
				if tick < 0 || tick >= len(perTick) {
					t.Fatalf("leases delivered %v after they expired", time.Since(start))
				}
				perTick[tick] += len(ids)
				for _, id := range ids {
					if seen[id] || id > n {
						t.Fatalf("lease %d was delivered twice or too early", id)
					}
					seen[id] = true
					l.Remove(d, id)
				}
			case <-time.After(time.Second):
				t.Fatalf("no lease was delivered for a second, after %d", len(seen))
			}
			if ttl, err := l.Renew(t.Context(), n+1); err != nil || ttl != 15 {
				t.Fatalf("renewing another lease: %d, %v", ttl, err)
			}
		}
		for tick, got := range perTick[:20] {
			if got != 500 {
				t.Errorf("%d leases were delivered in half-second %d, want 500", got, tick)
			}
		}
		if len(d) != 1 || l.Len() != 1 {
			t.Errorf("%d leases left on disk, %d in memory", len(d), l.Len())
		}
	})
}

// TestExpiredLeasesAreNotReceived checks that no operation blocks if the server does not receive expired leases and
// checkpoints.
func TestExpiredLeasesAreNotReceived(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := disk{}
		l := openFake(t, d, Config{CheckpointEnabled: true})
		defer l.Close()
		l.Promote(1, 0)
		for id := range int64(2000) {
			if _, err := l.Grant(d, id+1, 1+id%2*1000); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(400 * time.Second)
		// Renewing a lease with a checkpoint blocks until a log entry cancels the checkpoint. This test writes no such
		// entry, so renewing lease 1002 must time out. No other operation may block.
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if _, err := l.Renew(ctx, 1002); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("renewing a lease whose checkpoint is never cancelled: %v after %v", err, time.Since(start))
		}
		start = time.Now()
		if _, err := l.Grant(d, 5000, 100); err != nil {
			t.Fatal(err)
		}
		if ttl, err := l.Renew(t.Context(), 5000); err != nil || ttl != 100 {
			t.Errorf("renewing a new lease: %d, %v", ttl, err)
		}
		if info, err := l.TimeToLive(1, true); err != nil || info.Remaining != 0 {
			t.Errorf("time to live of an expired lease: %+v, %v", info, err)
		}
		l.Remove(d, 1)
		if l.Len() != 2000 || time.Since(start) != 0 {
			t.Errorf("%d leases, after %v", l.Len(), time.Since(start))
		}
	})
}

// model is a simple reference implementation of a lessor.
type model struct {
	leases  map[int64]*modelLease
	keys    map[string]int64
	primary bool
}

type modelLease struct {
	ttl      int64
	deadline time.Time
}

// TestRandomAgainstModel applies random operations over hours of virtual time, and compares the lessor
// with the model. Leases must expire on time, keys must be attached to the right lease, and a reopened
// lessor must have the same leases.
func TestRandomAgainstModel(t *testing.T) {
	seeds := uint64(20)
	if virtual.RaceDetector {
		seeds = 4
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { runRandom(t, rand.New(rand.NewPCG(seed, 3))) })
		})
	}
}

func runRandom(t *testing.T, rng *rand.Rand) {
	d := disk{}
	l := openFake(t, d, Config{MinTTL: 2})
	defer func() { l.Close() }()
	m := &model{leases: map[int64]*modelLease{}, keys: map[string]int64{}}
	offered := map[int64]time.Time{}
	for range 3000 {
		id := 1 + rng.Int64N(30)
		switch rng.IntN(12) {
		case 0, 1:
			m.grant(t, l, d, id, rng.Int64N(40))
		case 2, 3, 4:
			m.renew(t, l, id)
		case 5, 6:
			key := fmt.Sprint("k", rng.IntN(50))
			l.Attach(key, id)
			delete(m.keys, key)
			if m.leases[id] != nil {
				m.keys[key] = id
			}
		case 7:
			key := fmt.Sprint("k", rng.IntN(50))
			l.Detach(key, id)
			if m.keys[key] == id {
				delete(m.keys, key)
			}
		case 8:
			if rng.IntN(8) == 0 {
				m.lead(l, rng.IntN(3) > 0)
				clear(offered)
			}
		case 9:
			if rng.IntN(20) == 0 {
				l.Close()
				l = openFake(t, d, Config{MinTTL: 2})
				m.primary = false
				clear(m.keys)
			}
		default:
			time.Sleep(time.Duration(rng.Int64N(int64(4 * time.Second))))
		}
		synctest.Wait()
		m.takeExpired(t, l, d, offered, rng)
		m.compare(t, l)
	}
}

func (m *model) grant(t *testing.T, l *Lessor, d disk, id, ttl int64) {
	lease, err := l.Grant(d, id, ttl)
	if m.leases[id] != nil {
		if !errors.Is(err, ErrExists) {
			t.Fatalf("grant of the existing lease %d: %v", id, err)
		}
		return
	}
	if err != nil || lease.TTL != max(ttl, 2) {
		t.Fatalf("grant of lease %d: %+v, %v", id, lease, err)
	}
	m.leases[id] = &modelLease{ttl: lease.TTL, deadline: time.Now().Add(time.Duration(lease.TTL) * time.Second)}
}

func (m *model) renew(t *testing.T, l *Lessor, id int64) {
	ttl, err := l.Renew(t.Context(), id)
	ml := m.leases[id]
	switch {
	case !m.primary:
		if !errors.Is(err, ErrNotPrimary) {
			t.Fatalf("renewal while not primary: %v", err)
		}
	case ml == nil || !time.Now().Before(ml.deadline):
		if !errors.Is(err, ErrNotFound) {
			t.Fatalf("renewal of lease %d, which does not exist or has expired: %v", id, err)
		}
	case err != nil || ttl != ml.ttl:
		t.Fatalf("renewal of lease %d: %d, %v", id, ttl, err)
	default:
		if next := time.Now().Add(time.Duration(ttl) * time.Second); next.After(ml.deadline) {
			ml.deadline = next
		}
	}
}

func (m *model) lead(l *Lessor, primary bool) {
	m.primary = primary
	if !primary {
		l.Demote()
		return
	}
	l.Promote(1, time.Second)
	for _, ml := range m.leases {
		ml.deadline = time.Now().Add(time.Duration(ml.ttl)*time.Second + time.Second)
	}
}

// takeExpired receives all expired leases. It revokes most of them. The rest must be delivered again.
func (m *model) takeExpired(t *testing.T, l *Lessor, d disk, offered map[int64]time.Time, rng *rand.Rand) {
	for {
		select {
		case due := <-l.Expired():
			ids := due.Items
			for _, id := range ids {
				ml := m.leases[id]
				if !m.primary || ml == nil || time.Now().Before(ml.deadline) {
					t.Fatalf("lease %d was delivered too early: primary %v, %+v, now %v", id, m.primary, ml, time.Now())
				}
				if last, ok := offered[id]; ok && time.Since(last) < 3*time.Second {
					t.Fatalf("lease %d was delivered again after only %v", id, time.Since(last))
				}
				offered[id] = time.Now()
				if rng.IntN(4) > 0 {
					m.remove(l, d, id)
					delete(offered, id)
				}
			}
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
		default:
			for id, ml := range m.leases {
				if late := time.Since(ml.deadline); m.primary && late > 0 && offered[id].IsZero() {
					t.Fatalf("lease %d expired %v ago, but was not delivered", id, late)
				}
			}
			return
		}
	}
}

func (m *model) remove(l *Lessor, d disk, id int64) {
	l.Remove(d, id)
	delete(m.leases, id)
	for key, lease := range m.keys {
		if lease == id {
			delete(m.keys, key)
		}
	}
}

func (m *model) compare(t *testing.T, l *Lessor) {
	if err := l.valid(); err != nil {
		t.Fatal(err)
	}
	if l.Len() != len(m.leases) {
		t.Fatalf("%d leases, want %d", l.Len(), len(m.leases))
	}
	byLease := make(map[int64][]string)
	for key, id := range m.keys {
		byLease[id] = append(byLease[id], key)
	}
	for id, ml := range m.leases {
		slices.Sort(byLease[id])
		if keys, err := l.Keys(id); err != nil || !slices.Equal(keys, byLease[id]) {
			t.Fatalf("keys of lease %d: %v, %v; want %v", id, keys, err, byLease[id])
		}
		info, err := l.TimeToLive(id, false)
		if m.primary && (err != nil || info.Granted != ml.ttl || info.Remaining != int64(max(0, time.Until(ml.deadline))/time.Second)) {
			t.Fatalf("lease %d: %+v, %v; want a TTL of %d s, of which %v are left", id, info, err, ml.ttl, time.Until(ml.deadline))
		}
		if !m.primary && !errors.Is(err, ErrNotPrimary) {
			t.Fatalf("time to live while not primary: %v", err)
		}
	}
	list := l.List()
	if len(list) != len(m.leases) || m.primary && !slices.IsSortedFunc(list, func(a, b int64) int {
		return m.leases[a].deadline.Compare(m.leases[b].deadline)
	}) {
		t.Fatalf("List returned %v, which is incomplete or not in the order of the deadlines", list)
	}
}

// TestOnBackend checks that leases are stored in a real database, and that Open fails if a record is damaged.
func TestOnBackend(t *testing.T) {
	cfg := backend.Config{Path: filepath.Join(t.TempDir(), "db"), InitialMmapBytes: 1 << 20}
	b, err := backend.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l, err := Open(b, Config{CheckpointPersist: true})
	if err != nil {
		t.Fatal(err)
	}
	batch := b.Begin()
	for id := range int64(5) {
		if _, err := l.Grant(batch, id-2, 100); err != nil && id != 2 {
			t.Fatal(err)
		}
	}
	l.Remove(batch, 2)
	l.Checkpoint(batch, 1, 40)
	batch.Commit(1, 1)
	if err := b.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	again, err := Open(b, Config{})
	if err != nil {
		t.Fatal(err)
	}
	again.Promote(1, time.Second)
	if got := again.List(); !slices.Equal(got, []int64{1, -2, -1}) {
		t.Errorf("List after reopening: %v, want lease 1 first, because it has a checkpoint", got)
	}
	if info, err := again.TimeToLive(1, true); err != nil || info.Granted != 100 || info.Remaining != 40 && info.Remaining != 41 {
		t.Errorf("lease 1: %+v, %v", info, err)
	}
	again.Close()
	l.Close()

	batch = b.Begin()
	batch.Put(schema.Lease, []byte("12345678"), []byte("no lease"))
	batch.Commit(2, 1)
	if err := b.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(b, Config{}); err == nil || !strings.Contains(err.Error(), "bucket lease") {
		t.Errorf("Open with a damaged record: %v", err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

func BenchmarkRenew(b *testing.B) {
	for _, leases := range []int64{1, 10_000, 1_000_000} {
		b.Run(fmt.Sprint("leases=", leases), func(b *testing.B) {
			d := discard{}
			l, err := open(disk{}.load, Config{})
			if err != nil {
				b.Fatal(err)
			}
			defer l.Close()
			l.Promote(1, 0)
			for id := range leases {
				if _, err := l.Grant(d, id+1, 600); err != nil {
					b.Fatal(err)
				}
			}
			ctx := b.Context()
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(p *testing.PB) {
				rng := rand.New(rand.NewPCG(1, rand.Uint64()))
				for p.Next() {
					if _, err := l.Renew(ctx, 1+rng.Int64N(leases)); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}

// BenchmarkAttach measures the cost of the lease in a put. Each call moves a key to another lease.
func BenchmarkAttach(b *testing.B) {
	l, err := open(disk{}.load, Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	keys := make([]string, 10_000)
	for i := range keys {
		keys[i] = fmt.Sprintf("/registry/leases/%d", i)
	}
	for id := range int64(1000) {
		if _, err := l.Grant(discard{}, id+1, 600); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		l.Attach(keys[i%len(keys)], int64(1+i%997))
	}
}

// discard is a Batch that discards everything.
type discard struct{}

func (discard) Put(schema.Bucket, []byte, []byte) {}
func (discard) Delete(schema.Bucket, []byte)      {}
