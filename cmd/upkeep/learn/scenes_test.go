package learn

import (
	"os"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/course/scenes"
)

// TestScenesAreCurrent records all scenes, which fails if a cluster does not behave as a story says. The pages in docs/scenes must have the
// same words and the same program as the new ones.
func TestScenesAreCurrent(t *testing.T) {
	recorded, err := scenes.Record(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	pages, published := scenes.Pages(recorded), t.TempDir()
	if err := os.CopyFS(published, os.DirFS("../../../docs/scenes")); err != nil {
		t.Fatal(err)
	}
	written, err := scenes.Save(pages, published)
	if slices.Sort(written); err != nil || len(written) > 0 {
		t.Errorf("these pages in docs/scenes are out of date; run make scenes: %v (error: %v)", written, err)
	}
	files, err := os.ReadDir(published)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if pages[f.Name()] == nil {
			t.Errorf("docs/scenes/%s belongs to no scene; delete it", f.Name())
		}
	}
}
