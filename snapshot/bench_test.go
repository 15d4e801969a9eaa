package snapshot

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkRestore restores a snapshot of 64 MiB, with Restore and with its two steps.
func BenchmarkRestore(b *testing.B) {
	f := newFixture(b)
	for range 256 {
		f.set("key", string(make([]byte, 256<<10)), 0)
	}
	options := optionsFor(f.snapshot(), filepath.Join(b.TempDir(), "data"))
	remove := func() { must(b, os.RemoveAll(options.DataDir)) }
	b.Run("at once", func(b *testing.B) {
		proctime.Loop(b, remove, func() {
			_, err := Restore(b.Context(), options)
			must(b, err)
		})
	})
	b.Run("plan and run", func(b *testing.B) {
		proctime.Loop(b, remove, func() {
			plan, err := Plan(b.Context(), options)
			must(b, err)
			_, err = plan.Run(b.Context())
			must(b, err)
		})
	})
}
