package recovery

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// stagedSuffix ends the name of a staged file. In an online restore, each member first receives such a file with the
// new state. When a member applies the restore command in the log, it replaces its database by this file.
const stagedSuffix = ".restore.db"

// TestOnlineRestoreWithoutTheFileByProcesses: a real process loses the staged file before the restore command arrives.
// It must restart itself and get the state from another member. In the second round, it is also killed.
func TestOnlineRestoreWithoutTheFileByProcesses(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes")
	}
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	// Members receive their staged files in the order of their IDs. Sort the members in the same way, so that the
	// victim has its file while the last member is still receiving one.
	slices.SortFunc(c.Members, func(a, b *proc.Member) int {
		return cmp.Compare(a.Status().Header.MemberId, b.Status().Header.MemberId)
	})
	victim, conductor, last := c.Members[0], c.Members[1], c.Members[2]
	last.Stop()
	disk := last.WatchChanges(last.DataDir)
	last.Restart()
	if err := disk.Err(); err != nil {
		t.Skipf("system calls cannot be intercepted: %v", err)
	}
	for round, killed := range []bool{false, true} {
		value := fmt.Sprint("round ", round)
		restoreWhileLosing(t, conductor, victim, disk, value)
		if killed {
			victim.Kill()
			victim.Restart()
		} else {
			victim.WaitOutput("put the database of another member in place")
		}
		hashes := map[uint32]string{}
		for _, m := range c.Members {
			awaitValue(t, m, value)
			hash, err := m.Client().HashKV(t.Context(), m.ClientURL, conductor.Status().Header.Revision)
			if err != nil {
				t.Fatal(err)
			}
			hashes[hash.Hash] += " " + m.Name
		}
		if len(hashes) != 1 {
			t.Fatalf("round %d: the members' histories differ: %v", round, hashes)
		}
	}
}

// restoreWhileLosing writes a value, overwrites it, and restores the cluster to the revision of the first write. While
// the last member waits for its disk, the victim has its staged file and the restore command cannot arrive. At that
// moment, restoreWhileLosing deletes the victim's file.
func restoreWhileLosing(t *testing.T, conductor, victim *proc.Member, disk *proc.Changes, value string) {
	t.Helper()
	client := conductor.Client()
	before, err := client.Put(t.Context(), "k", value)
	if err == nil {
		_, err = client.Put(t.Context(), "k", "something else")
	}
	if err != nil {
		t.Fatal(err)
	}
	reached, release := disk.Hold(func(c proc.Change) bool { return strings.HasSuffix(c.To, stagedSuffix) })
	defer release()
	ended := make(chan error, 1)
	go func() { ended <- restoreOnceConnected(t.Context(), client, before.Header.Revision) }()
	select {
	case err := <-ended:
		t.Fatalf("the restore has ended before the last member had its file: %v", err)
	case <-reached:
	}
	staged, _ := filepath.Glob(filepath.Join(victim.DataDir, "member", "snap", "*"+stagedSuffix))
	if len(staged) != 1 {
		t.Fatalf("the victim has the staged files %q, want one", staged)
	}
	if err := os.Remove(staged[0]); err != nil {
		t.Fatal(err)
	}
	release()
	<-ended // the restore ends with a comparison of the members, which may fail because the victim has just stopped
}

// restoreOnceConnected restores a running cluster to a revision. The cluster refuses this until it has reconnected to a
// member that has just started.
func restoreOnceConnected(ctx context.Context, client *clientv3.Client, revision int64) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		stream, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Restore(ctx)
		if err == nil {
			_ = stream.Send(&upkeeppb.RestoreRequest{Live: true, ToRevision: revision}) // Recv returns the error
			err = stream.CloseSend()
		}
		for err == nil {
			_, err = stream.Recv()
		}
		if !strings.Contains(err.Error(), "nothing was restored") {
			return err
		}
	}
}

// awaitValue waits until a member returns a value. The member may be starting.
func awaitValue(t *testing.T, m *proc.Member, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for client := m.Client(); ; time.Sleep(20 * time.Millisecond) {
		resp, err := client.Get(ctx, "k")
		if err == nil && len(resp.Kvs) == 1 && string(resp.Kvs[0].Value) == want {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s holds %v, %v, want %q", m.Name, resp, err, want)
		}
	}
}
