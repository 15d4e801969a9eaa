package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// startBackingUp returns a cluster that has had the time for its first backup.
func startBackingUp(t *testing.T, repository string, keepsData bool) *engine.Cluster {
	c, client := Start(t, func(s *engine.Settings) {
		s.Members, s.Speed, s.KeepsData = 1, 0, keepsData
		s.Configure = func(cfg *config.Config) { cfg.Upkeep.BackupTo = repository }
	})
	Put(t, client, "k")
	Do(t, c, "advance 2m")
	return c
}

// backupsIn returns the IDs of the backups in a directory, of which there must be at least one.
func backupsIn(t *testing.T, dir string) (ids []string) {
	t.Helper()
	found := Must(Must(backup.Open(dir)).List(t.Context()))
	if len(found.Backups) == 0 || len(found.Problems) > 0 {
		t.Fatalf("%s has %d backups, and the problems %q", dir, len(found.Backups), found.Problems)
	}
	for _, m := range found.Backups {
		ids = append(ids, m.ID)
	}
	return ids
}

func TestResetMovesOnlyItsOwnBackups(t *testing.T) {
	repository := t.TempDir()
	notes := filepath.Join(repository, "notes.txt")
	if err := os.WriteFile(notes, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Run("its own", func(t *testing.T) {
		c := startBackingUp(t, repository, false)
		for _, subdirectory := range []string{"before-reset-1", "before-reset-2"} {
			want := backupsIn(t, repository)
			Do(t, c, "reset")
			if got := backupsIn(t, filepath.Join(repository, subdirectory)); !slices.Equal(got, want) {
				t.Errorf("%s has %q, want %q", subdirectory, got, want)
			}
			Do(t, c, "advance 2m")
		}
	})
	t.Run("those of an earlier run", func(t *testing.T) {
		want := backupsIn(t, repository)
		Do(t, startBackingUp(t, repository, false), "reset")
		if got := backupsIn(t, repository); !slices.Equal(got, want) {
			t.Errorf("the repository has %q, want %q", got, want)
		}
	})
	if _, err := os.Stat(notes); err != nil {
		t.Error(err)
	}
}

func TestResetOfKeptDataWaitsUntilTheBackupsAreMoved(t *testing.T) {
	repository := filepath.Join(t.TempDir(), "backups")
	c := startBackingUp(t, repository, true)
	for range 2 {
		Refused(t, c, "reset", "move them away")
	}
	if Count(t, Connect(t, c), "k") != 1 {
		t.Error("the key is lost")
	}
	if err := os.Rename(repository, repository+"-old"); err != nil {
		t.Fatal(err)
	}
	Refused(t, c, "reset", "to confirm")
	Do(t, c, "reset")
	Do(t, c, "advance 2m")
	backupsIn(t, repository)
}

// A test of failing backups may leave its repository unusable.
func TestResetDoesNotNeedTheRepository(t *testing.T) {
	repository := filepath.Join(t.TempDir(), "backups")
	c := startBackingUp(t, repository, false)
	if err := errors.Join(os.Rename(repository, repository+"-away"), os.WriteFile(repository, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	Do(t, c, "reset")
	if err := errors.Join(os.Remove(repository), os.Rename(repository+"-away", repository)); err != nil {
		t.Fatal(err)
	}
	Do(t, c, "reset")
	backupsIn(t, filepath.Join(repository, "before-reset-1"))
}
