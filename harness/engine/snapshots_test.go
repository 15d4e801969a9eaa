package engine_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func withSnapshot(t *testing.T) *engine.Cluster {
	c, client := Start(t, func(s *engine.Settings) { s.Members, s.Speed = 1, 0 })
	Put(t, client, "saved")
	Do(t, c, "snapshot")
	Put(t, client, "later")
	return c
}

// TestInterruptedRestore checks that the members get their data although the caller has given up.
func TestInterruptedRestore(t *testing.T) {
	c := withSnapshot(t)
	path := c.SnapshotFile(t.Context(), "snapshot")
	_, err := c.Command(t.Context(), func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return c.RestoreAll(ctx, path, 0)
	})
	if Do(t, c, "restart 1"); Count(t, Connect(t, c), "saved") != 1 {
		t.Errorf("the key is lost: %v", err)
	}
}

func TestDamagedSnapshotLeavesTheCluster(t *testing.T) {
	c := withSnapshot(t)
	path := c.SnapshotFile(t.Context(), "snapshot")
	for _, damage := range []func() error{
		func() error {
			return os.WriteFile(path, []byte(strings.ReplaceAll(string(Must(os.ReadFile(path))), "saved", "Saved")), 0o600)
		},
		func() error { return os.Truncate(path, 4096) },
		func() error { return os.Remove(path) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		if said, err := Try(t, c, "restore"); err == nil || !strings.Contains(err.Error(), "the cluster is unchanged") {
			t.Fatalf("%q, %v", said, err)
		}
		if Count(t, Connect(t, c), "later") != 1 {
			t.Fatal("the key is lost")
		}
	}
}

// failingOnce is a runner that calls a function, and fails, instead of founding the next cluster.
type failingOnce struct {
	fleet.Runner
	before func()
}

func (r *failingOnce) Found() ([]fleet.Control, error) {
	if before := r.before; before != nil {
		r.before = nil
		before()
		return nil, errors.New("the disk is full")
	}
	return r.Runner.Found()
}

// TestSnapshotOutlastsItsRestore checks that the only copy of the data is not deleted, at whichever point the restore ends.
func TestSnapshotOutlastsItsRestore(t *testing.T) {
	c := withSnapshot(t)
	rescued := func(want int) {
		t.Helper()
		if files := Must(filepath.Glob(filepath.Join(c.Settings().DataDir, engine.RescuedFiles))); len(files) != want {
			t.Errorf("the rescued files are %q, want %d", files, want)
		}
	}
	failRestore := func(want int) {
		c.Parts().Fleet.Runner = &failingOnce{c.Parts().Fleet.Runner, func() { rescued(want) }}
		if said, err := Try(t, c, "restore"); err == nil || !strings.Contains(err.Error(), "the snapshot is kept as") {
			t.Fatalf("%q, %v", said, err)
		}
	}
	failRestore(1)
	Do(t, c, "restore")
	rescued(0)
	for n := 1; n <= 2; n++ {
		failRestore(n)
		Do(t, c, "reset")
		Do(t, c, "snapshot")
	}
	rescued(2)
}

func TestSnapshotBesideAFileOfItsName(t *testing.T) {
	c := withSnapshot(t)
	command := verbs.Command{Verb: "snapshot", Name: "backup.sh", Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(command.Dir, command.Name), []byte("#!/bin/sh"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Do(t.Context(), command); err == nil || !strings.Contains(err.Error(), "is not a snapshot") {
		t.Errorf("a person gets %v, want a refusal", err)
	}
	command.FromProgram = true
	if said, err := c.Do(t.Context(), command); err != nil || strings.Contains(said, "file") {
		t.Fatalf("a program gets %q, %v", said, err)
	}
	command.Verb = "restore"
	if said, err := c.Do(t.Context(), command); err != nil || !strings.Contains(said, "from revision 3") {
		t.Errorf("the restore returns %q, %v", said, err)
	}
}

func TestPersonListsSnapshotsAndNamesFiles(t *testing.T) {
	c, dir := withSnapshot(t), t.TempDir()
	for _, step := range []struct {
		verb, name string
		program    bool
		want       string
	}{
		{"snapshot", "monday", false, `"monday"$`},
		{"snapshot", "monday", false, `replaced the earlier one$`},
		{"snapshot", "./fixture", false, `in the file \./fixture$`},
		{"snapshot", "fixture", false, `in the file fixture, and has replaced`},
		{"snapshot", "other.db", false, `in the file other\.db$`},
		{"restore", "./fixture", false, `from revision 3`},
		{"snapshot", "list", false, `^monday\nsnapshot$`},
		{"snapshot", "list", true, `saved the snapshot "list"`},
		{"snapshot", "./own.db", true, `saved the snapshot "\./own\.db"$`},
	} {
		command := verbs.Command{Verb: step.verb, Name: step.name, Dir: dir, FromProgram: step.program}
		said, err := c.Do(t.Context(), command)
		if err != nil || !regexp.MustCompile(step.want).MatchString(said) {
			t.Errorf("%+v: %q, %v", step, said, err)
		}
	}
	if files := Must(os.ReadDir(dir)); len(files) != 2 {
		t.Errorf("the directory has %v, want fixture and other.db", files)
	}
}

func TestClusterThatKeepsItsDataKeepsItsSnapshots(t *testing.T) {
	dir := t.TempDir()
	start := func(t *testing.T) (*engine.Cluster, *clientv3.Client) {
		t.Cleanup(func() { os.RemoveAll(filepath.Join(dir, "2")) }) // virtual members cannot continue with their data
		return Start(t, func(s *engine.Settings) { s.Members, s.Speed, s.DataDir, s.KeepsData = 1, 0, dir, true })
	}
	t.Run("first run", func(t *testing.T) {
		c, client := start(t)
		Do(t, c, "snapshot ../mine")
		Put(t, client, "saved")
		HasLines(t, Do(t, c, "snapshot ../mine"), `in .*snapshots.\.\.%2Fmine\.db, and has replaced the earlier one$`)
		Refused(t, c, "reset", "to confirm")
		Do(t, c, "reset")
	})
	t.Run("next run", func(t *testing.T) {
		c, _ := start(t)
		Refused(t, c, "restore", "the snapshots are ../mine")
		for range 2 {
			Do(t, c, "restore ../mine")
			if Count(t, Connect(t, c), "saved") != 1 {
				t.Error("the key is lost")
			}
		}
	})
}
