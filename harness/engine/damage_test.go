package engine_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestDamage checks that the history of a damaged member differs from that of the others, although its latest changes
// were not in its file yet, and most of the file was free.
func TestDamage(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c, client := Start(t, nil)
	for i := range 100 {
		if _, err := client.Put(Request(t), "old", strings.Repeat("x", 100_000+i)); err != nil {
			t.Fatal(err)
		}
	}
	Do(t, c, "compact")
	Do(t, c, "advance 10s")
	for i := range 10 {
		if _, err := client.Put(Request(t), fmt.Sprint("new", i), strings.Repeat("value ", 1000)); err != nil {
			t.Fatal(err)
		}
	}
	Do(t, c, "damage 2")
	var hashes []uint32
	for _, endpoint := range c.Endpoints() {
		response, err := client.HashKV(Request(t), endpoint, 0)
		if err != nil {
			t.Fatal(err)
		}
		hashes = append(hashes, response.Hash)
	}
	if hashes[0] != hashes[2] || hashes[0] == hashes[1] {
		t.Errorf("the hashes of the members are %08x; only the one of m2 must differ", hashes)
	}
}
