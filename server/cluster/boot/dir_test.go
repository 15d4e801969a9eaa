package boot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// The database has the name "db", which is also a valid hexadecimal number. The file must not be mistaken for a received database, whose
// name contains its index.
func TestOnlyTransfersAreRemoved(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir = t.TempDir()
	d := NewDir(cfg)
	if err := os.MkdirAll(d.Snap, DirMode); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"db", "00000000000000db.snap.db", "00000000000000dc.snap.db", "0000000000000002-00000000000000db.snap", "x.snap.db",
	} {
		if err := os.WriteFile(filepath.Join(d.Snap, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.removeTransfers(); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(d.Snap)
	if err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, e := range entries {
		left = append(left, e.Name())
	}
	want := []string{"0000000000000002-00000000000000db.snap", "db", "x.snap.db"}
	if !slices.Equal(left, want) {
		t.Fatalf("left are %q, want %q", left, want)
	}
}

// A member must not use the log of a running etcd, even if the name of the directory looks like a pattern.
func TestLogInUseByEtcd(t *testing.T) {
	for _, name := range []string{"data", "a[1]", "a[b"} {
		d := NewDir(&config.Config{DataDir: filepath.Join(t.TempDir(), name)})
		if err := os.MkdirAll(d.WAL, DirMode); err != nil {
			t.Fatal(err)
		}
		segment, err := os.Create(filepath.Join(d.WAL, "0000000000000000-0000000000000000.wal"))
		if err != nil {
			t.Fatal(err)
		}
		defer segment.Close()
		if err := vfs.LockFile(segment, true); err != nil {
			t.Fatal(err)
		}
		if _, err := d.lockWAL(); !errors.Is(err, backend.ErrLocked) {
			t.Errorf("%s: got %v, want ErrLocked", name, err)
		}
	}
}

// A member must not start without data after an interrupted restore.
func TestUnfinishedRestoreIsRefused(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir = t.TempDir()
	d := NewDir(cfg)
	part := filepath.Join(cfg.DataDir, snapshot.UnfinishedName)
	if err := os.MkdirAll(filepath.Join(part, "member", "snap"), DirMode); err != nil {
		t.Fatal(err)
	}
	err := d.Prepare(zap.NewNop())
	if err == nil || !strings.Contains(err.Error(), "broken off") {
		t.Fatalf("got %v", err)
	}
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "member")); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the directory was touched: %v", err)
	}
	if err := os.Rename(filepath.Join(part, "member"), filepath.Join(cfg.DataDir, "member")); err != nil {
		t.Fatal(err)
	}
	if err := d.Prepare(zap.NewNop()); err != nil {
		t.Fatalf("after the member was put in place: %v", err)
	}
}

// If a received database turns out to be damaged when it is installed, the member must fetch the database of another member.
func TestDamagedTransferCanBeRebuilt(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir = t.TempDir()
	cfg.Complete()
	b := New(Options{Config: cfg, Logger: zap.NewNop()})
	defer b.Close()
	if err := b.dir.Prepare(zap.NewNop()); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(b.dir.WAL, DirMode); err != nil {
		t.Fatal(err)
	}
	if err := b.openBackend(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.dir.transferred(5), make([]byte, 1<<16), 0o600); err != nil {
		t.Fatal(err)
	}
	err := b.installTransfer(&wal.Recovered{Snapshot: &walpb.Snapshot{Index: new(uint64(5))}})
	if !errors.As(err, new(*DamagedError)) {
		t.Errorf("got %v", err)
	}
}

// TestSetVersion checks that SetVersion removes all files and buckets that etcd does not know.
func TestSetVersion(t *testing.T) {
	d := NewDir(&config.Config{DataDir: t.TempDir()})
	if err := os.MkdirAll(d.Snap, DirMode); err != nil {
		t.Fatal(err)
	}
	b, err := backend.Open(backend.Config{Path: d.DB, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	op := backend.Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepIndexCheckpoints), Value: make([]byte, 16)}
	if _, err := b.Background(t.Context(), []backend.Op{op}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(b.Close(), os.WriteFile(d.IndexCheckpoint(), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := d.SetVersion("3.7.0"); err != nil {
			t.Fatal(err)
		}
		files, err := os.ReadDir(d.Snap)
		if err != nil || len(files) != 1 {
			t.Errorf("there are %v (%v), want the database alone", files, err)
		}
	}
	file, err := backend.OpenFile(t.Context(), d.DB)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if file.Has(schema.Upkeep) {
		t.Error("the database has Upkeep's own bucket")
	}
}

func TestFilesOfTheOperatorAreNoLeftovers(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir, cfg.WALDir = t.TempDir(), t.TempDir()
	d := NewDir(cfg)
	stays := map[string]bool{
		filepath.Join(d.WAL, "tmpl-config.yaml"): true, filepath.Join(d.WAL, "tmp", "other"): true,
		filepath.Join(d.WAL, "tmp123"): true, filepath.Join(d.WAL, "tmp-writable-123"): false,
		filepath.Join(d.Snap, "tmp_export.db"): true, filepath.Join(d.Snap, "tmp-restore.db.gpg"): true,
		filepath.Join(d.Snap, "tmp123"): false, filepath.Join(d.Snap, "tmp-restore.db"): false,
	}
	for path := range stays {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), DirMode), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.removeLeftovers(); err != nil {
		t.Fatal(err)
	}
	for path, want := range stays {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v, want that it exists: %v", path, err, want)
		}
	}
}
