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

// loseStaged deletes the staged files in the directory of a member, and reports whether there were any. In an online
// restore, each member first receives a file with the new state, the staged file. When a member applies the restore
// command in the log, it replaces its database by this file.
func loseStaged(dir string) (lost bool) {
	files, _ := filepath.Glob(filepath.Join(dir, "member", "snap", "*.restore.db"))
	for _, file := range files {
		lost = os.Remove(file) == nil || lost
	}
	return lost
}

// TestOnlineRestoreWithoutTheFileByProcesses: a real process loses the staged file before the restore command arrives.
// It must restart itself and get the state from another member. In every other round, it is also killed.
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
	disk := last.GateSyncs()
	last.Restart()
	byItself := func() bool { return strings.Contains(victim.Output(), "put the database of another member in place") }
	for round := 0; round < 2 || !byItself() && round < 10; round++ {
		value := fmt.Sprint("round ", round)
		restoreWhileLosing(t, conductor, victim, disk, value)
		if round%2 == 1 {
			victim.Kill()
			victim.Restart()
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
	if !byItself() {
		t.Error("the member did not lose the file in time in any round")
	}
}

// restoreWhileLosing writes a value, overwrites it, and restores the cluster to the revision of the first write. It
// deletes the staged file of the victim as soon as the file exists.
//
// The restore command must not arrive before that. To delay it, the test slows down the disk of the member that
// receives its file last.
func restoreWhileLosing(t *testing.T, conductor, victim *proc.Member, disk *proc.SyncGate, value string) {
	t.Helper()
	client := conductor.Client()
	before, err := client.Put(t.Context(), "k", value)
	if err == nil {
		_, err = client.Put(t.Context(), "k", "something else")
	}
	if err != nil {
		t.Fatal(err)
	}
	for refused := true; refused; time.Sleep(100 * time.Millisecond) {
		refused = restoreOnceWhileLosing(t, client, before.Header.Revision, victim, disk)
	}
}

// restoreOnceWhileLosing makes one attempt of restoreWhileLosing. It reports whether the restore was refused. This
// happens if a member has just started, and the coordinating member has not reconnected to it yet.
func restoreOnceWhileLosing(t *testing.T, client *clientv3.Client, revision int64, victim *proc.Member, disk *proc.SyncGate) (refused bool) {
	disk.SetDelay(500 * time.Millisecond)
	defer disk.SetDelay(0)
	over := make(chan error)
	go func() {
		stream, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Restore(t.Context())
		if err == nil {
			_ = stream.Send(&upkeeppb.RestoreRequest{Live: true, ToRevision: revision}) // if this fails, Recv returns the error
			err = stream.CloseSend()
		}
		for err == nil {
			// The restore ends with a comparison of the members. This comparison may fail, because the victim has just
			// stopped.
			_, err = stream.Recv()
		}
		over <- err
	}()
	for lost := false; !lost; {
		select {
		case err := <-over:
			return strings.Contains(err.Error(), "nothing was restored")
		case <-time.After(100 * time.Microsecond): // the file exists only for some milliseconds
			lost = loseStaged(victim.DataDir)
		}
	}
	disk.SetDelay(0)
	<-over
	return false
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
