package keyspace

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

func TestSorterReturnsTheNewestChangeOfEachKey(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"TMPDIR", "TMP"} {
		t.Setenv(name, dir)
	}
	for _, memory := range []int{1, 20 * changeBytes, runBytes} {
		random, s, newest := rand.New(rand.NewPCG(1, 1)), &sorter{runBytes: memory}, map[string]change{}
		for i := range int64(1000) {
			c := change{
				key:      fmt.Sprintf("\xff%b", random.IntN(200)),
				revision: revision.Revision{Main: i / 100, Sub: i % 100}, deletion: random.IntN(3) == 0,
			}
			newest[c.key] = c
			if err := s.add(c); err != nil || len(s.unsorted)*changeBytes >= memory {
				t.Fatalf("%d bytes of memory hold %d changes: %v", memory, len(s.unsorted), err)
			}
		}
		if err := s.finish(); err != nil {
			t.Fatal(err)
		}
		for _, key := range append(slices.Sorted(maps.Keys(newest)), "") { // no key is empty, so "" stands for the end
			if got, found, err := s.next(); got != newest[key] || found != (key != "") || err != nil {
				t.Fatalf("with %d bytes of memory: got %+v, %t, %v; want %+v", memory, got, found, err, newest[key])
			}
		}
		if err := s.close(); err != nil {
			t.Error(err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%v remain", left)
		}
	}
}
