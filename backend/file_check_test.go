package backend

import (
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// A key in a branch that has become lower hides no pair, but the next change of its child would break the tree.
func TestLoweredKeyInBranch(t *testing.T) {
	b := open(t, Config{})
	for i := 2; i < 20; i++ {
		put(b, i, strings.Repeat("v", newPageBytes/4))
	}
	flush(t, b)
	must(t, b.Verify(t.Context()))
	data, err := os.ReadFile(b.Path())
	must(t, err)
	element := int64(b.state.Load().shared.buckets[schema.Key].Root())*int64(newPageBytes) + 2*16 // the second one
	key := element + int64(binary.LittleEndian.Uint32(data[element:]))
	_, err = b.current.file.WriteAt([]byte{'_' - 1}, key+8) // between the main and the sub revision
	must(t, err)
	if err := b.Verify(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Verify returns %v", err)
	}
	must(t, b.Close())
	if problems, err := Check(t.Context(), b.Path()); len(problems) == 0 {
		t.Errorf("Check finds no problem, and returns %v", err)
	}
}
