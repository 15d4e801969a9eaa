package crash

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// Recorder is a disk in memory that keeps a copy of each of its states. It is safe for concurrent use.
type Recorder struct {
	vfs.FS
	disk *testfs.Mem

	mu     sync.Mutex
	ops    []string      // descriptions of the operations that may have changed the disk
	states []*testfs.Mem // states[n] is the disk after n operations, just before the next one
}

// record returns a Recorder that starts with the given disk, and changes it.
func record(disk *testfs.Mem) *Recorder {
	observed := testfs.NewFaulty(disk)
	r := &Recorder{FS: observed, disk: disk}
	observed.Observe(testfs.OpAny&^(testfs.OpRead|testfs.OpReadDir|testfs.OpStat), func(verb, path string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ops, r.states = append(r.ops, verb+" "+path), append(r.states, disk.Clone())
	})
	return r
}

// Now returns the number of operations so far. Reads do not count.
func (r *Recorder) Now() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ops)
}

// Cuts visits the states of a recorded disk, one operation at a time, and simulates power cuts in them. Operations that
// are recorded after the call of Recorder.Cuts are not included.
type Cuts struct {
	ops    []string
	states []*testfs.Mem // one more than ops
	at     int
}

// Cuts returns an iterator that is positioned before the first operation.
func (r *Recorder) Cuts() *Cuts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &Cuts{ops: slices.Clone(r.ops), states: append(slices.Clone(r.states), r.disk.Clone())}
}

// At returns the number of operations before the cut.
func (c *Cuts) At() int { return c.at }

// Recent returns a description of the last n operations before the cut.
func (c *Cuts) Recent(n int) string {
	var b strings.Builder
	for i := max(0, c.at-n); i < c.at; i++ {
		fmt.Fprintf(&b, "  %d %s\n", i+1, c.ops[i])
	}
	return b.String()
}

// Next moves the cut past one more operation. It returns false at the end.
func (c *Cuts) Next() bool {
	if c.at == len(c.ops) {
		return false
	}
	c.at++
	return true
}

// Disk builds one of the disks that a power cut at this point may leave. The seed selects which unsynced changes
// survive: none with seed 0, and all with seed 1. Everything on the returned disk is durable.
func (c *Cuts) Disk(seed uint64) *testfs.Mem {
	if seed <= 1 {
		return c.states[c.at].CrashClone(-int64(seed))
	}
	return c.states[c.at].CrashClone(int64(seed<<20) + int64(c.at)) // each cut makes other choices
}
