package steps

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

func TestKillAtEveryStep(t *testing.T) {
	t.Run("defrag", killAtDefrag)
	t.Run("snapshot", killAtSnapshot)
	t.Run("backup", killAtBackup)
	t.Run("rebuild", killAtRebuild)
	t.Run("online restore", killAtOnlineRestore)
	t.Run("start", killAtStart)
	t.Run("forced start", killAtForcedStart)
	t.Run("checkpoint", killAtCheckpoint)
	t.Run("commands", killCommands)
}

// killAtDefrag kills a member at the steps of a defragmentation, which copies the database, lets the copy catch up,
// verifies it, and replaces the old file.
func killAtDefrag(t *testing.T) {
	t.Parallel()
	v := start(t, 1, 2)
	v.everyChange(v.maintenance(schedulepb.Kind_DEFRAG, nil), v.checkLoad,
		"create data/member/snap/db.tmp.#", "write data/member/snap/db.tmp.#", "sync data/member/snap/db.tmp.#",
		"rename data/member/snap/db.tmp.# to data/member/snap/db", "sync data/member/snap")
	v.end()
}

// killAtSnapshot kills a member while it sends a compact snapshot, which it first writes to a temporary file next to
// the database.
func killAtSnapshot(t *testing.T) {
	t.Parallel()
	v := start(t, 1, 2)
	v.everyChange(v.snapshot, v.checkLoad,
		"create data/member/snap/db.tmp.#", "write data/member/snap/db.tmp.#", "remove data/member/snap/db.tmp.#")
	v.end()
}

// snapshot saves a snapshot, and saves it again if the member dies.
func (v *victim) snapshot() ongoing {
	v.t.Helper()
	file := filepath.Join(v.t.TempDir(), "snapshot.db")
	command := func() ([]byte, error) {
		return exec.Command(proc.Build(v.t, "upkeepctl"), "--endpoints", v.m.ClientURL, "snapshot", "save", "--compact", file).CombinedOutput()
	}
	done, first := make(chan struct{}), error(nil)
	go func() { defer close(done); _, first = command() }()
	over := func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
	finish := func() {
		v.t.Helper()
		<-done
		if first != nil {
			if _, err := os.Stat(file); err == nil {
				v.t.Error("a failed snapshot has left a file")
			}
			if out, err := command(); err != nil {
				v.t.Errorf("saving the snapshot again: %v: %s", err, out)
			}
		}
		if err := snapshot.Verify(v.t.Context(), file); err != nil {
			v.t.Error(err)
		}
	}
	return ongoing{over, finish}
}

// killAtBackup kills a member at the steps of a full and of an incremental backup. A full backup is uploaded and
// verified by restoring it, and then older backups are deleted. An incremental backup is verified by reading it back.
func killAtBackup(t *testing.T) {
	t.Parallel()
	repository := filepath.Join(t.TempDir(), "repository")
	v := start(t, 1, 2, "--upkeep-backup-to", repository, "--upkeep-backup-full-interval=720h",
		"--upkeep-backup-incremental-interval=720h", "--upkeep-backup-keep-count=2", "--upkeep-backup-compress=false")
	r, err := backup.Open(repository)
	if err != nil {
		t.Fatal(err)
	}
	k := keeper{t: t, repository: r}
	full := v.maintenance(schedulepb.Kind_BACKUP, map[string]string{"backup": "full"})
	incremental := v.maintenance(schedulepb.Kind_BACKUP, map[string]string{"backup": "incremental"})
	full().finish()
	full().finish() // from now on, each full backup deletes the oldest one
	v.everyChange(full, k.check)
	v.everyChange(incremental, k.check)
	v.end()
}

// keeper checks a backup repository.
type keeper struct {
	t          *testing.T
	repository *backup.Repository
	newest     *backup.Manifest
}

// check checks that there is a good full backup, and that it is not older than the one that the previous check found.
// It also checks that the newest backup, full or incremental, can be restored.
func (k *keeper) check() {
	k.t.Helper()
	inventory, err := k.repository.List(k.t.Context())
	if err != nil {
		k.t.Fatal(err)
	}
	var good *backup.Manifest
	for _, m := range inventory.Backups {
		if m.Kind == backup.Full && m.Good() && (good == nil || m.TakenAt.After(good.TakenAt)) {
			good = m
		}
	}
	switch {
	case len(inventory.Problems) > 0:
		k.t.Errorf("the repository has problems: %v", inventory.Problems)
	case good == nil:
		k.t.Fatalf("none of %d backups is a good full backup", len(inventory.Backups))
	case k.newest != nil && good.TakenAt.Before(k.newest.TakenAt):
		k.t.Errorf("the good full backup %s is missing, and the newest one is %s", k.newest.ID, good.ID)
	}
	k.newest = good
	last := inventory.Backups[len(inventory.Backups)-1]
	chain, err := inventory.Chain(last)
	if err != nil {
		k.t.Fatal(err)
	}
	if v, err := k.repository.VerifyByRestoring(k.t.Context(), chain, k.t.TempDir()); err != nil || v.Error != "" {
		k.t.Errorf("restoring %s: %v, %v", last.ID, v, err)
	}
}

// killAtRebuild kills a member while it receives the database of another member and replaces its own.
func killAtRebuild(t *testing.T) {
	t.Parallel()
	v := start(t, 3, 2)
	v.everyChange(v.maintenance(schedulepb.Kind_REBUILD, nil), v.checkLoad)
	v.end()
}

// killAtOnlineRestore restores a running cluster to an older revision. Meanwhile, it kills the member that coordinates
// the restore, or another one. Afterwards, either all members are restored or none, and a second request succeeds.
func killAtOnlineRestore(t *testing.T) {
	t.Parallel()
	v := start(t, 3, 1)
	v.load.Stop() // the restore removes later writes, which the load would report as lost
	v.checkLoad()
	v.everyChange(v.restoreOnline, func() {})
	v.kill(v.c.Members[1])
	v.everyChange(v.restoreOnline, func() {})
	writes.CheckHashes(t, v.c)
	for _, m := range v.c.Members {
		m.Stop()
		v.checkDatabase(m)
	}
}

// restoreOnline runs restoreMarker in the background. In the end, either all members or no members must have been
// restored. If restoreMarker failed, it must succeed when it is called again.
func (v *victim) restoreOnline() ongoing {
	v.t.Helper()
	done, first := make(chan struct{}), error(nil)
	go func() { defer close(done); first = v.restoreMarker() }()
	over := func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
	finish := func() {
		v.t.Helper()
		<-done
		writes.CheckHashes(v.t, v.c)
		got := map[string]int{}
		for _, m := range v.c.Members {
			got[v.marker(m)]++
		}
		if got["before"] != 3 && (got["after"] != 3 || first == nil) {
			v.t.Errorf("the members have the markers %v; the error of the restore was %v", got, first)
		}
		if first == nil {
			return
		}
		if err := v.restoreMarker(); err != nil {
			v.t.Errorf("the second restore: %v", err)
		}
		for _, m := range v.c.Members {
			if got := v.marker(m); got != "before" {
				v.t.Errorf("%s has the marker %q after the restore", m.Name, got)
			}
		}
	}
	return ongoing{over, finish}
}

// restoreMarker writes a marker twice, and asks the first member to restore the cluster to the revision of the first
// write.
func (v *victim) restoreMarker() error {
	ctx, cancel := context.WithTimeout(v.t.Context(), patience)
	defer cancel()
	client := v.client(v.c.Members[0])
	before, err := client.Put(ctx, "marker", "before")
	if err == nil {
		_, err = client.Put(ctx, "marker", "after")
	}
	if err != nil {
		return err
	}
	stream, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Restore(ctx)
	if err == nil {
		// Recv returns the error of Send, if any.
		_ = stream.Send(&upkeeppb.RestoreRequest{Live: true, ToRevision: before.Header.Revision})
		err = stream.CloseSend()
	}
	for err == nil {
		var resp *upkeeppb.RestoreResponse
		if resp, err = stream.Recv(); err == nil && resp.Progress == nil {
			break
		}
	}
	return err
}

func (v *victim) marker(m *proc.Member) string {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), patience)
	defer cancel()
	resp, err := v.client(m).Get(ctx, "marker")
	if err != nil || len(resp.Kvs) != 1 {
		v.t.Fatalf("%s: %v, %v", m.Name, resp, err)
	}
	return string(resp.Kvs[0].Value)
}

func contents(t *testing.T, m *proc.Member) map[string]string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client := m.Client()
	defer client.Close()
	keys := map[string]string{}
	for from := "\x00"; ; {
		resp, err := client.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithLimit(16))
		if err != nil {
			t.Fatal(err)
		}
		for _, kv := range resp.Kvs {
			keys[string(kv.Key)] = string(kv.Value)
			from = string(kv.Key) + "\x00"
		}
		if !resp.More {
			return keys
		}
	}
}
