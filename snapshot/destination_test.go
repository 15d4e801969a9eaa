package snapshot

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
)

// TestSaveWhereLinksLead checks that saving to a symbolic link creates or replaces the file that it points to, and
// keeps the link.
func TestSaveWhereLinksLead(t *testing.T) {
	whole := withTrailer(database(5))
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "storage"), 0o700))
	link := filepath.Join(dir, "backup.db")
	for name, to := range map[string]string{"first": "storage/a.db", "second": "backup.db.1"} {
		must(t, os.Symlink(to, filepath.Join(dir, name)))
	}
	if err := os.Symlink("first", link); err != nil { // a link to a link to a file that does not exist yet
		t.Fatal(err)
	}
	for range 2 {
		if _, err := Save(t.Context(), FromReader(bytes.NewReader(whole)), link, SaveOptions{}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, "storage", "a.db")); err != nil || !bytes.Equal(got, whole) {
			t.Fatalf("the file has %d bytes, %v", len(got), err)
		}
		if to, err := os.Readlink(link); err != nil || to != "first" {
			t.Fatalf("the link leads to %q, %v", to, err)
		}
	}
}

func TestSaveToDirectory(t *testing.T) {
	dir := t.TempDir()
	_, err := Save(t.Context(), FromReader(bytes.NewReader(withTrailer(database(1)))), dir, SaveOptions{})
	if want := dir + " is a directory; use the name of a file in it"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestSaveSparesADatabaseInUse(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	running, err := backend.Open(backend.Config{Path: path, NoSync: true})
	must(t, err)
	save := func() error {
		_, err := Save(t.Context(), FromReader(bytes.NewReader(withTrailer(database(5)))), path, SaveOptions{})
		return err
	}
	if err := save(); err == nil || !strings.Contains(err.Error(), "running member") {
		t.Errorf("saving over an open database: %v", err)
	}
	must(t, running.Close())
	must(t, save())
}
