package mvcc

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
)

// contentWith returns the content of a store in which each key has the given value, and the path of its file.
// The changes have a page of their own: bbolt keeps a bucket of less than a quarter of a page inside its parent.
func contentWith(t *testing.T, value func(key string) string) (*Content, string) {
	t.Helper()
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	s, err := Open(b, Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	batch := b.Begin()
	for _, key := range []string{"b", "d", "f"} {
		w := s.Begin(batch)
		w.Put([]byte(key), bytes.Repeat([]byte(value(key)), os.Getpagesize()/8), 0)
		w.End()
	}
	batch.Commit(1, 1)
	if err := b.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	c := s.Content()
	t.Cleanup(c.Close)
	return c, b.Path()
}

func TestCompareFindsTheRangesThatDiffer(t *testing.T) {
	healthy, _ := contentWith(t, func(string) string { return "v" })
	values := map[string]string{"b": "v", "d": "x", "f": "v"}
	damaged, _ := contentWith(t, func(key string) string { return values[key] })
	differs := damaged.Compare(healthy)
	for span, want := range map[[2]string]bool{
		{"d", ""}: true, {"a", "e"}: true, {"d", "e"}: true, {"c", "\x00"}: true,
		{"b", ""}: false, {"c", ""}: false, {"a", "d"}: false, {"e", "z"}: false, {"e", "\x00"}: false,
	} {
		if got := differs([]byte(span[0]), []byte(span[1])); got != want {
			t.Errorf("range %q differs: %v, want %v", span, got, want)
		}
	}
}

func TestCompareSurvivesDamagedPages(t *testing.T) {
	healthy, _ := contentWith(t, func(string) string { return "v" })
	damaged, path := contentWith(t, func(string) string { return "v" })
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size := os.Getpagesize()
	page := bytes.Index(data, bytes.Repeat([]byte("v"), 500)) / size * size
	wrongID := binary.LittleEndian.AppendUint64(nil, 1<<40)
	if _, err := f.WriteAt(wrongID, int64(page)); err != nil {
		t.Fatal(err)
	}
	if !damaged.Compare(healthy)([]byte("z"), nil) {
		t.Error("a key counts as equal, although the history cannot be read")
	}
}
