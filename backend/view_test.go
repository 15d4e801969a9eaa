package backend

import (
	"bytes"
	"slices"
	"testing"
)

// Revisions that are not committed yet are read without the file, which may have to wait for the disk.
func TestGetAllUnwritten(t *testing.T) {
	var keys [][]byte
	runs := [2]*run{newRun(), newRun()}
	for main := range 10 {
		keys = append(keys, revKey(main))
		runs[main/5].append(uint64(main), 0, revKey(main), revKey(main))
	}
	withoutFile := &sharedTx{} // any use of it panics
	v := &View{b: &Backend{}, shared: withoutFile, committing: runs[0].rows(), open: runs[1].rows()}
	values := make([][]byte, len(keys))
	if v.GetAll(keys, values); !slices.EqualFunc(values, keys, bytes.Equal) {
		t.Errorf("got %x, want %x", values, keys)
	}
}
