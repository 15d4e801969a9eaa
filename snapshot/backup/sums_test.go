package backup_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Earlier releases check both hashes in the manifest, and etcdutl checks the trailer.
func TestHashesOfFullBackup(t *testing.T) {
	for _, compress := range []bool{false, true} {
		m, dir := newMember(t), t.TempDir()
		r, err := backup.Open(dir)
		must(t, err)
		m.write("a=1")
		o := m.options(r, backup.Full)
		o.Compress = compress
		manifest, err := backup.Run(t.Context(), o)
		must(t, err)
		stored := filepath.Join(dir, manifest.Object.Name)
		content, remove, err := snapshot.Unpack(t.Context(), stored)
		must(t, err)
		must(t, snapshot.Verify(t.Context(), content))
		check := func(path, want string) {
			data, err := os.ReadFile(path)
			if got := fmt.Sprintf("%x", sha256.Sum256(data)); err != nil || got != want {
				t.Errorf("compressed: %v; %s has the hash %s, want %s: %v", compress, path, got, want, err)
			}
		}
		check(stored, manifest.Object.SHA256)
		check(content, manifest.Object.ContentSHA256)
		must(t, remove())
	}
}
