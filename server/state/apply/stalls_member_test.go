package apply

import (
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
)

// stallingMember is a machine whose stages stall at random, together with its clients.
type stallingMember struct {
	*machine
	t        *testing.T
	log      *randomLog
	rng      *rand.Rand // only for the goroutine of the test
	covered  *coverage
	dir      string
	settings machineSettings
	clients  *checkingClients
	logged   *observer.ObservedLogs
	// running is set between a start and the next stop. Commits may fail in this time.
	running atomic.Bool
	// earlier is an image of this member, or nil. It may be in the middle of a compaction, and names old checkpoints.
	earlier *image
}

// newStallingMember starts an empty member. The caller must call stop.
func newStallingMember(t *testing.T, log *randomLog, rng *rand.Rand, covered *coverage) *stallingMember {
	d := &dice{rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
	m := &stallingMember{t: t, log: log, rng: rng, covered: covered, dir: t.TempDir()}
	m.clients = newCheckingClients(t, log, d, covered)
	m.settings = machineSettings{backend: m.stallingCommits(d), store: m.stallingCompactions(d), watches: watch.Config{
		// With small limits, watchers often leave the live queue and catch up.
		QueueEntries: 2 + rng.IntN(20), FeedCommits: 1 + rng.IntN(8), CatchUpRevisions: 1 + rng.IntN(40),
		TotalBytes: 1 << (12 + rng.IntN(10)), ReclaimAfter: 2 * time.Millisecond,
	}}
	t.Cleanup(func() {
		for what, line := range map[string]string{
			"compactions":         "finished scheduled compaction",
			"checkpoints used":    "from its checkpoint",
			"checkpoints refused": "could not use the checkpoint",
		} {
			covered.add(what, m.logged.FilterMessageSnippet(line).Len())
		}
	})
	m.start()
	return m
}

func (m *stallingMember) stallingCommits(d *dice) backend.Config {
	beforeCommit := func(int64) error {
		d.stall(4, 40*time.Millisecond)
		if m.running.Load() && d.below(150) == 0 {
			m.covered.add("failed commits", 1)
			return syscall.ENOSPC
		}
		return nil
	}
	path := filepath.Join(m.dir, "db")
	return backend.Config{Path: path, BatchInterval: 3 * time.Millisecond, BeforeCommit: beforeCommit}
}

func (m *stallingMember) stallingCompactions(d *dice) mvcc.Config {
	var core zapcore.Core
	core, m.logged = observer.New(zapcore.InfoLevel)
	return mvcc.Config{
		Logger: zap.New(core), CompactionBatchLimit: 40,
		SkipCompactionHash: func() bool {
			d.stall(20, 30*time.Millisecond)
			return d.below(2) == 0
		},
		OnCompactionPiece: func(mvcc.CompactionProgress) { d.stall(10, 20*time.Millisecond) },
		Checkpoints: mvcc.Checkpoints{
			Path: filepath.Join(m.dir, "index"), LeastChanges: 1, Interval: 5 * time.Millisecond,
		},
	}
}

func (m *stallingMember) start() {
	m.machine = m.settings.open(m.t)
	m.running.Store(true)
	m.clients.connect(m.Machine)
}

func (m *stallingMember) stop() {
	m.clients.disconnect()
	m.running.Store(false)
	_ = m.shutDown() // a last commit that fails is like a crash
}

// maybeRareEvent lets at most one rare event happen.
func (m *stallingMember) maybeRareEvent() {
	switch n := m.rng.IntN(24); {
	case n < 1:
		m.stop()
		m.start()
		m.covered.add("restarts", 1)
	case n < 3:
		m.crash()
	case n < 6:
		m.earlier = takeImage(m.t, m.machine)
	case n < 8 && m.earlier != nil:
		m.rebuildFromEarlier()
	case n < 10 && m.earlier != nil:
		m.receiveState()
	}
}

// crash loses the writes that are not committed, so that their entries are applied again.
func (m *stallingMember) crash() {
	m.clients.disconnect()
	m.Backend.Abandon()
	m.stop()
	m.start()
	m.covered.add("crashes", 1)
}

// rebuildFromEarlier replaces the database with the earlier image, and applies the entries after it again.
func (m *stallingMember) rebuildFromEarlier() {
	from, to := m.earlier.index, m.index
	if from > to || m.log.restoresBetween(from, to) {
		return // a rebuild takes no such image
	}
	m.clients.rebuilds.Add(1)
	must(m.t, m.Rebuild(m.earlier.writeTo(m.t, filepath.Join(m.dir, "received")), from, func() error {
		m.index = from
		m.log.applyUpTo(m.t, m.machine, to)
		return nil
	}))
	m.covered.add("rebuilds", 1)
}

// receiveState installs the state of a leader that is ahead, and whose compaction may not be finished.
func (m *stallingMember) receiveState() {
	leader := machineSettings{
		backend: backend.Config{Path: m.earlier.writeTo(m.t, filepath.Join(m.t.TempDir(), "db"))},
		store:   mvcc.Config{CompactionBatchLimit: 20, CompactionSleep: time.Millisecond},
	}.open(m.t)
	defer func() { must(m.t, leader.shutDown()) }()
	m.log.applyUpTo(m.t, leader, m.index+1+m.rng.Uint64N(20))
	sent := takeImage(m.t, leader)
	must(m.t, m.Restore(sent.writeTo(m.t, filepath.Join(m.dir, "received")), sent.index, 1))
	m.index = sent.index
	m.covered.add("state transfers", 1)
}
