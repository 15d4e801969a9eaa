package ports

import (
	"slices"
	"testing"
)

func TestPortsAreExclusive(t *testing.T) {
	got := append(Free(t, 200), Free(t, 200)...)
	slices.Sort(got)
	if len(slices.Compact(got)) != 400 {
		t.Error("a port was returned twice")
	}
	if port := FreeWith(t, 1, 10, 11); reserve(t, reserved(t), port+11) == nil {
		t.Error("a port at an offset was not reserved")
	}
	dir := t.TempDir()
	if err := reserve(t, dir, got[0]); err != nil {
		t.Fatal(err)
	}
	if err := reserve(t, dir, got[0]); err == nil {
		t.Error("a reserved port was reserved again")
	}
}
