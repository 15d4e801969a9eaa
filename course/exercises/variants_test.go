package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestVariants grades a second correct solution of each exercise, which differs from the package wherever the contract
// allows. If it fails, a test or a caller demands more than the contract says.
func TestVariants(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	root := newWorkshop(t).root
	for _, e := range exercises() {
		t.Run(e.name, func(t *testing.T) {
			solution, err := os.ReadFile(filepath.Join("testdata", e.name+".go.txt"))
			if err != nil {
				t.Fatal(err)
			}
			if e.name != "02-compaction" { // each exercise compiles and links a package
				longrun.Only(t)
			}
			_, err = e.try(root, saved(t, string(solution)), func(r result) {
				if r.counterexample != "" {
					t.Error(r)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestPanicShowsItsPlace(t *testing.T) {
	frames := func(files ...string) (text string) {
		for _, file := range files {
			text += "github.com/upkeep-kv/upkeep/mvcc.f(...)\n\t/src/mvcc/" + file + " +0x1d\n"
		}
		return text
	}
	start := "panic: no way [recovered, repanicked]\n\ngoroutine 7 [running]:\n" + frames("cleanup_test.go:1") +
		"panic({0x1, 0x2})\n\t/go/src/runtime/panic.go:860 +0x13a\n"
	for trace, want := range map[string]string{
		frames("entry.go:5", "exercise_solution.go:12", "compact.go:82"):        "(solution.go:12)",
		frames("compact.go:82") + "\ngoroutine 8:\n" + frames("solution.go:12"): "(compact.go:82, outside",
	} {
		if got := firstMessage(start + trace); !strings.HasPrefix(got[0], "panic: no way "+want) {
			t.Errorf("%q, want the place %s", got, want)
		}
	}
}
