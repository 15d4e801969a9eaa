package mvcc

import (
	"fmt"
	"slices"
	"testing"
)

// TestCompactionReadsWhatItDeletes checks that a compaction without a hash does not examine the changes that stay.
func TestCompactionReadsWhatItDeletes(t *testing.T) {
	var info CompactionInfo
	f := newFixture(t, Config{
		SkipCompactionHash: func() bool { return true }, OnCompaction: func(i CompactionInfo) { info = i },
	})
	for i := range 1000 {
		f.put(fmt.Sprint(i), "old")
	}
	for i := range 10 {
		f.put(fmt.Sprint(97*i), "new")
	}
	must(t, f.compact(f.Revision()))
	if left := len(f.stored()); info.Scanned != 10 || info.Deleted != 10 || left != 1000 {
		t.Errorf("%+v, and %d changes are left", info, left)
	}
}

// TestWaitingCompactionsMerge checks that only the newest of the waiting compactions runs. Its hash must be the same
// as on a member that has run all of them.
func TestWaitingCompactionsMerge(t *testing.T) {
	var ran []int64
	f := newFixture(t, Config{OnCompaction: func(i CompactionInfo) { ran = append(ran, i.Revision) }})
	other := newFixture(t, Config{})
	for i := range 50 {
		f.put(fmt.Sprint(i%13), "v")
		other.put(fmt.Sprint(i%13), "v")
	}
	reader, err := f.Read(5) // the first compaction waits for it
	must(t, err)
	var waiting []<-chan struct{}
	for _, rev := range []int64{10, 20, 30, 40} {
		done, err := f.startCompaction(rev)
		must(t, err)
		waiting = append(waiting, done)
		must(t, other.compact(rev))
	}
	reader.Close()
	for _, done := range waiting {
		<-done
	}
	if !slices.Equal(ran, []int64{10, 40}) {
		t.Fatalf("the compactions at %v have run, want those at 10 and 40", ran)
	}
	mustEqual(t, "the history", f.stored(), other.stored())
	if got, want := f.CompactionHashes()[1], other.CompactionHashes()[3]; got != want {
		t.Errorf("the hash is %+v, want %+v", got, want)
	}
}
