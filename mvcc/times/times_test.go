package times

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// member applies entries to a record and its database.
type member struct {
	t           *testing.T
	db          *backend.Backend
	record      Record
	index, term uint64
	revision    int64
}

func newMember(t *testing.T) *member {
	db, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return &member{t: t, db: db, term: 2, revision: 1}
}

// apply applies an entry with n revisions.
func (m *member) apply(stamp, n int64) {
	m.index++
	batch := m.db.Begin()
	m.record.Add(batch, Entry{Index: m.index, Term: m.term, Stamp: stamp, Before: m.revision, After: m.revision + n})
	m.revision += n
	batch.Commit(m.index, m.term)
}

// applyAsOtherProgram applies an entry with n revisions, as a program does that keeps no times.
func (m *member) applyAsOtherProgram(n int64) {
	m.index++
	m.revision += n
	m.db.Begin().Commit(m.index, m.term)
	m.restart()
}

func (m *member) view() *backend.View {
	if err := m.db.Flush(m.t.Context()); err != nil {
		m.t.Fatal(err)
	}
	return m.db.View()
}

func (m *member) restart() {
	view := m.view()
	defer view.Close()
	if err := m.record.Load(view.ScanBucket, m.revision); err != nil {
		m.t.Fatal(err)
	}
}

// has checks the spans, also after a restart.
func (m *member) has(want ...Span) {
	m.t.Helper()
	for range 2 {
		if got := m.record.Table(0).Spans; !slices.Equal(got, want) {
			m.t.Fatalf("the spans are %v, want %v", got, want)
		}
		m.restart()
	}
}

func TestEntryWithoutStampContinuesOnlyItsPredecessor(t *testing.T) {
	m := newMember(t)
	m.apply(100, 0)
	m.restart()
	m.apply(0, 2)
	m.apply(0, 1)
	m.apply(105, 1)
	m.has(Span{2, 4, 100, 100}, Span{5, 5, 105, 105})

	m.term++ // a leader that makes no stamps
	m.apply(0, 1)
	m.apply(0, 1)
	m.has(Span{2, 4, 100, 100}, Span{5, 5, 105, 105})

	m.term++
	m.apply(110, 1)
	m.has(Span{2, 4, 100, 100}, Span{5, 5, 105, 105}, Span{8, 8, 110, 110})
}

func TestRevisionsThatAreUsedAgainLoseTheirTimes(t *testing.T) {
	begin := func() *member {
		m := newMember(t)
		for second := range int64(600) {
			m.apply(100+second, 2)
		}
		return m
	}
	m := begin()
	view := m.view()
	ops, err := Restored(view.ScanBucket, Entry{Index: 1, Term: 1, Before: 4, After: 4})
	view.Close()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.db.Background(t.Context(), ops); err != nil {
		t.Fatal(err)
	}
	m.db.Begin().Commit(1, 1)
	m.index, m.revision = 1, 4
	m.restart()
	m.apply(0, 2000)
	m.has(Span{2, 3, 100, 100}, Span{4, 4, 101, 101})

	for _, index := range []uint64{0, 5000} { // another program restores the database, and writes
		m = begin()
		m.index, m.revision = index, 4
		m.applyAsOtherProgram(2000)
		m.has()
		m.apply(0, 1)
		m.apply(900, 1)
		m.has(Span{2006, 2006, 900, 900})
	}
}

func TestBackupsContinueTheTimes(t *testing.T) {
	original, full := newMember(t), newMember(t)
	original.apply(100, 1)
	full.apply(100, 1)
	var later [][]byte
	for second := range int64(600) { // each backup ends in the middle of a second
		after := original.revision
		original.apply(0, 1)
		original.apply(101+second, 2)
		later = append(later, original.record.Table(after).Encode(original.revision))
	}
	view := full.view()
	ops, err := Continued(view.ScanBucket, full.revision, later)
	view.Close()
	if err == nil {
		_, err = full.db.Background(t.Context(), ops)
	}
	if err != nil {
		t.Fatal(err)
	}
	full.revision = original.revision
	full.restart()
	full.has(original.record.Table(0).Spans...)
}

func TestCorruptValueCostsOnlyItsTimes(t *testing.T) {
	m := newMember(t)
	for second := range int64(chunkSpans + 2) {
		m.apply(100+second, 1)
	}
	op := m.record.chunks[0].put()
	op.Value[9] ^= 2
	m.view().Close()
	if _, err := m.db.Background(t.Context(), []backend.Op{op}); err != nil {
		t.Fatal(err)
	}
	m.restart()
	m.has(Span{258, 258, 356, 356}, Span{259, 259, 357, 357})
}

// Over many seconds, with gaps and with a clock that is set back, each time stays right, and the size bounded.
func TestOldTimesBecomeCoarser(t *testing.T) {
	const seconds = 60_000
	m, rng := newMember(t), rand.New(rand.NewPCG(1, 2))
	written, now := []int64{0, 0}, int64(1_000_000) // by revision
	for range seconds {
		n := 1 + rng.Int64N(3)
		now += 1 + rng.Int64N(2)
		switch rng.IntN(10_000) {
		case 0:
			m.term++
			m.apply(0, n)
		case 1:
			now -= 50
			m.apply(now, n)
		default:
			m.apply(now, n)
		}
		written = append(written, slices.Repeat([]int64{now}, int(n))...)
	}
	table, unknown := m.record.Table(0), 0
	m.has(table.Spans...)
	for rev := int64(2); rev <= m.revision; rev++ {
		from, to := table.Of(rev)
		isRecent := rev > m.revision-30_000
		if from == 0 {
			unknown++
		} else if written[rev] < from || written[rev] > to || to-from > 128 || (isRecent && from != to) {
			t.Fatalf("revision %d was written at %d, but has the seconds %d to %d", rev, written[rev], from, to)
		}
	}
	for at := written[2]; at < now; at += 97 {
		rev, err := table.Before(time.Unix(at, 0), time.Unix(now, 0))
		if err == nil && (written[rev] >= at || written[rev+1] < at) {
			t.Fatalf("at %d: revision %d, which was current from %d to %d", at, rev, written[rev], written[rev+1])
		}
	}
	view, size := m.view(), 0
	defer view.Close()
	err := view.ScanBucket(schema.Upkeep, nil, nil, func(k, v []byte) error {
		size += len(k) + len(v)
		return nil
	})
	if err != nil || unknown > 500 || len(table.Spans) > 22_000 || size > 100<<10 {
		t.Errorf("%d unknown revisions, %d spans, %d bytes; %v", unknown, len(table.Spans), size, err)
	}
}

func TestBefore(t *testing.T) {
	const now = 1000
	usual := []Span{{2, 9, 100, 130}, {10, 12, 200, 200}, {15, 15, 300, 300}}
	setBack := []Span{{2, 2, 100, 100}, {3, 3, 500, 500}, {4, 4, 200, 200}, {5, 15, 600, 600}}
	wasAhead := []Span{{2, 2, 100, 100}, {3, 5, 9000, 9000}, {6, 15, 200, 200}}
	for _, c := range []struct {
		spans []Span
		at    int64
		want  string
	}{
		{usual, 100, "=1"}, {usual, 101, "one of 2..8"}, {usual, 131, "=9"}, {usual, 200, "=9"},
		{usual, 201, "one of 12..14"}, {usual, 301, "=15"}, {usual, now + 6, "in the future"},
		{nil, 100, "one of 1..15"}, {usual[:2], 900, "one of 12..15"},
		{setBack, 150, "=2"}, {setBack, 300, "it was 2, and then 4"}, {setBack, 550, "=4"},
		{wasAhead, 150, "one of 2..5"}, {wasAhead, 300, "=15"},
	} {
		rev, err := Table{Spans: c.spans, Current: 15}.Before(time.Unix(c.at, 0), time.Unix(now, 0))
		got := fmt.Sprint("=", rev)
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%v at %d: %s, want %s", c.spans, c.at, got, c.want)
		}
	}
}
