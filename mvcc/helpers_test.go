package mvcc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// fixture is a store in a temporary directory. Its methods act as the apply goroutine.
type fixture struct {
	t       testing.TB
	path    string
	cfg     Config
	backend *backend.Backend
	*Store
	applied uint64
	// interval is the time between two commits of the backend. 0 means 5 ms.
	interval time.Duration
	edited   bool // the test changes the database without the store, so their sizes differ
	offline  bool // do not advance the applied index
}

func newFixture(t testing.TB, cfg Config) *fixture {
	f := &fixture{t: t, path: filepath.Join(t.TempDir(), "db"), cfg: cfg}
	f.open()
	t.Cleanup(f.close)
	return f
}

func (f *fixture) open() {
	f.t.Helper()
	var err error
	f.backend, err = backend.Open(backend.Config{Path: f.path, BatchInterval: cmp.Or(f.interval, 5*time.Millisecond), NoSync: true})
	must(f.t, err)
	if f.Store, err = Open(f.backend, f.cfg); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) close() {
	f.checkAccount()
	if !f.edited && !f.unusable {
		if err := cmp.Or(f.backend.Damage(), f.backend.Verify(context.Background())); err != nil {
			f.t.Errorf("a false alarm: %v", err)
		}
	}
	f.Store.Close()
	if err := f.backend.Close(); err != nil && !errors.Is(err, backend.ErrAbandoned) {
		f.t.Error(err)
	}
}

func (f *fixture) reopen() {
	f.t.Helper()
	f.close()
	f.open()
}

// apply applies one log entry: it calls fn with a new batch, and then commits the batch.
func (f *fixture) apply(fn func(b *backend.Batch)) {
	if !f.offline {
		f.applied++
	}
	b := f.backend.Begin()
	fn(b)
	b.Commit(f.applied, 1)
}

// write applies one transaction and returns the revision of the store after it.
func (f *fixture) write(fn func(w *WriteTxn)) (rev int64) {
	f.apply(func(b *backend.Batch) {
		w := f.Begin(b)
		fn(w)
		rev = w.End()
	})
	return rev
}

func (f *fixture) put(key, value string) int64 {
	return f.write(func(w *WriteTxn) { w.Put([]byte(key), []byte(value), 0) })
}

// compact compacts at rev, and waits for the background work.
func (f *fixture) compact(rev int64) error {
	done, err := f.startCompaction(rev)
	if done != nil {
		<-done
	}
	return err
}

func (f *fixture) startCompaction(rev int64) (done <-chan struct{}, err error) {
	f.apply(func(b *backend.Batch) { done, err = f.Compact(b, rev) })
	return done, err
}

// stored lists the changes in bucket `key`.
func (f *fixture) stored() (entries []string) {
	f.t.Helper()
	view := f.backend.View()
	defer view.Close()
	err := view.Scan(nil, nil, func(k, v []byte) error {
		rev, deletion, err := revision.ParseKey(k)
		if err != nil {
			return err
		}
		mark := ""
		if deletion {
			mark = "t"
		}
		var kv mvccpb.KeyValue
		if err := kv.UnmarshalVT(v); err != nil {
			return err
		}
		entries = append(entries, fmt.Sprintf("%v%s %s", rev, mark, describe(&kv)))
		return nil
	})
	must(f.t, err)
	return entries
}

// marks returns the revisions of the scheduled and the finished compaction in bucket `meta`, -1 for none.
func (f *fixture) marks() (scheduled, finished int64) {
	f.t.Helper()
	must(f.t, f.backend.Flush(context.Background()))
	view := f.backend.View()
	defer view.Close()
	scheduled, finished, err := compactRevisions(view.ScanBucket)
	must(f.t, err)
	return scheduled, finished
}

func describe(kv *mvccpb.KeyValue) string {
	s := fmt.Sprintf("%s=%s", kv.Key, kv.Value)
	if kv.CreateRevision != 0 {
		s += fmt.Sprintf(" created %d", kv.CreateRevision)
	}
	if kv.ModRevision != 0 {
		s += fmt.Sprintf(" modified %d", kv.ModRevision)
	}
	if kv.Version != 0 {
		s += fmt.Sprintf(" version %d", kv.Version)
	}
	if kv.Lease != 0 {
		s += fmt.Sprintf(" lease %d", kv.Lease)
	}
	return s
}

func describeAll(kvs []*mvccpb.KeyValue) (all []string) {
	for _, kv := range kvs {
		all = append(all, describe(kv))
	}
	return all
}

// mustEqual ends the test if the two lists differ. The error shows only the lines that are missing or unexpected. If
// there are none, the lists differ only in their order, and the error shows both.
func mustEqual(t testing.TB, what string, got, want []string) {
	t.Helper()
	if slices.Equal(got, want) {
		return
	}
	report := what + " differs:"
	list := func(heading string, lines, others []string) (found bool) {
		for _, line := range lines {
			if !slices.Contains(others, line) {
				report += "\n  " + heading + ": " + line
				found = true
			}
		}
		return found
	}
	if extra, missing := list("unexpected", got, want), list("missing", want, got); !extra && !missing {
		report += fmt.Sprintf("\n  %s\nwant the order:\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
	t.Fatal(report)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
