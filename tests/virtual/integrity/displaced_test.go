package integrity

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// noticedWithin is the bound in the manual.
const noticedWithin = 100 * time.Millisecond

func TestDisplacedFilesAcknowledgeNothing(t *testing.T) {
	for name, pathOf := range map[string]func(*cluster.Member) string{
		"directory": func(m *cluster.Member) string { return filepath.Dir(filepath.Dir(m.DatabaseFile())) },
		"database":  (*cluster.Member).DatabaseFile,
		"segment":   func(m *cluster.Member) string { return m.LogFiles()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(1))
				m := c.Member(0)
				c.Put("k", "precious")
				m.Defrag() // the member's own renames do not count
				path, saved := pathOf(m), filepath.Join(t.TempDir(), "saved.db")
				move(t, path, path+".old")
				time.Sleep(noticedWithin)
				if putSoon(t, m.Client(), "lost") == nil {
					t.Error("a put was acknowledged")
				}
				time.Sleep(10 * time.Second)
				if said := strings.Join(m.Status().Errors, ";"); !strings.Contains(said, "snapshot save") {
					t.Errorf("the status has the errors %q", said)
				}
				m.Snapshot(saved)
				move(t, path+".old", path)
				c.Put("after", "")
				if value, _ := cluster.Start(t, cluster.Members(1), cluster.Restored(saved)).Get("k"); value == "" {
					t.Error("the snapshot lacks the data")
				}
			})
		})
	}
}

// A member whose directory was swapped steps aside, gives a snapshot, and leaves the other directory alone.
func TestSwappedDirectory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m, client := c.Follower(), c.NewClient()
		dir := filepath.Dir(m.DatabaseFile())
		move(t, dir, dir+".old")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(noticedWithin)
		hang(t, c, m, 0)
		expectPuts(t, client)
		snapshot, err := m.Client().Snapshot(t.Context())
		if err == nil {
			_, err = io.Copy(io.Discard, snapshot)
		}
		if err != nil {
			t.Errorf("the snapshot: %v", err)
		}
		if _, err := m.Server().Replica().Backend.Defrag(t.Context(), backend.DefragOptions{}); err == nil {
			t.Error("a defragmentation has succeeded")
		}
		m.Stop()
		if err := os.Remove(dir); err != nil { // fails unless it is empty
			t.Fatal(err)
		}
		move(t, dir+".old", dir)
		m.Restart()
	})
}

// The writes before the member notices the swap make a snapshot file due. It must neither write nor purge one.
func TestSwappedDirectoryKeepsItsSnapshotFiles(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1),
			cluster.Configure(func(cfg *config.Config) { cfg.SnapshotCount, cfg.MaxSnapshots = 20, 1 }))
		m := c.Member(0)
		dir, other := filepath.Dir(m.DatabaseFile()), t.TempDir()
		var want []string
		for index := range 2 {
			name := fmt.Sprintf("%016x-%016x.snap", 1, index)
			want = append(want, filepath.Join(dir, name))
			if err := os.WriteFile(filepath.Join(other, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c.Put("k", "before")
		time.Sleep(time.Second) // until the new member has recorded its lineage in the directory
		move(t, dir, dir+".old")
		move(t, other, dir)
		for range 30 {
			_ = putSoon(t, m.Client(), "k") // may or may not succeed
		}
		time.Sleep(time.Minute)
		if got, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || !slices.Equal(got, want) {
			t.Errorf("the directory has %q (%v), want %q", got, err, want)
		}
		move(t, dir, other)
		move(t, dir+".old", dir)
		c.Put("k", "after")
	})
}

func move(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}
