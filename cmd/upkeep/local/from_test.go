package local

import (
	"os"
	"path/filepath"
	"testing"
)

// TestSourceUnderAnotherName checks that no spelling lets the copy of a cluster write backups to its source. It opens no repository.
func TestSourceUnderAnotherName(t *testing.T) {
	const server = "?endpoint=http://127.0.0.1:1"
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, backupTo string
		refused        bool
	}{
		{"s3://b/a" + server, "s3://b/a/" + server + "&region=r", true},
		{"s3://b/a" + server, "s3://b/a?endpoint=http://localhost:1", true},
		{"s3://b/a" + server, "s3://b/ab" + server, false},
		{filepath.Join(dir, "full.db"), dir, true},
		{filepath.Join(link, "full.db"), dir, true},
		{dir, dir + "2", false},
	} {
		o := defaultOptions()
		o.from, o.Flags = c.from, []string{"--upkeep-backup-to", c.backupTo}
		if err := o.protectSource(nil); (err != nil) != c.refused {
			t.Errorf("from %s, to %s: %v", c.from, c.backupTo, err)
		}
	}
}
