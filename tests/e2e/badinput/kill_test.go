//go:build linux

package badinput

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestKillDuringTransfer repeatedly kills the receiver and the sender of a state transfer. In the end, all members must
// have the same history.
func TestKillDuringTransfer(t *testing.T) {
	t.Parallel()
	const keys, valueBytes = 64, 256 << 10
	c := proc.Start(t, upkeep(t), 3, "--snapshot-count=20", "--snapshot-catchup-entries=5", "--upkeep-keep-log-bytes=-1")
	lagging := c.Follower()
	lagging.Kill()
	fillKeys(t, c.Without(lagging).Leader().Client(), keys, valueBytes)
	awaitTrimmedLogs(c.Without(lagging))
	incoming := filepath.Join(lagging.DataDir, "member", "snap", "*.snap.db*")
	changes := lagging.WatchChanges(lagging.DataDir)
	// arriving reports whether a change adds to a transfer of which at least the given number of bytes have arrived.
	arriving := func(change proc.Change, from int64) bool {
		if change.Call != "write" || !strings.HasSuffix(change.Path, ".snap.db.part") {
			return false
		}
		info, err := os.Stat(change.Path)
		return err == nil && info.Size() >= from
	}
	for i := range int64(3) {
		var killed atomic.Bool
		changes.Ask(func(change proc.Change) bool {
			killed.Store(arriving(change, i*keys*valueBytes/3))
			return killed.Load()
		})
		lagging.Launch()
		if err := changes.Err(); err != nil {
			t.Skipf("system calls cannot be intercepted: %v", err)
		}
		wait.Until(t, "the transfer", killed.Load)
		lagging.Kill()
	}
	// The receiver pauses in the middle of the transfer until the sender is dead.
	var paused atomic.Bool
	resume, resumed := context.WithCancel(t.Context())
	defer resumed()
	changes.Ask(func(change proc.Change) bool {
		if arriving(change, keys*valueBytes/4) {
			paused.Store(true)
			<-resume.Done()
		}
		return false
	})
	lagging.Launch()
	wait.Until(t, "the transfer", paused.Load)
	sender := c.Without(lagging).Leader()
	sender.Kill()
	resumed()
	sender.Launch()
	for _, m := range c.Members {
		m.WaitReady()
	}
	waitLevel(t, c)
	want := hashOf(t, c.Members[0])
	for _, m := range c.Members {
		if got := hashOf(t, m); got != want {
			t.Errorf("%s: hash %d, want %d", m.Name, got, want)
		}
		noPanic(t, m.Output())
	}
	wait.Until(t, "the received file to be gone", func() bool {
		found, _ := filepath.Glob(incoming)
		return len(found) == 0
	})
	lagging.Kill()
	lagging.Restart()
	acknowledgedAreThere(t, lagging.Client(), "k", keys)
}

// TestPaused pauses the leader until the other members have elected a new one. The old leader must then follow the new
// one, and no acknowledged write may be lost.
func TestPaused(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, upkeep(t), 3)
	client := c.Client()
	put(t, client, "before", "1")
	old := c.Leader()
	check(t, syscall.Kill(old.Pid(), syscall.SIGSTOP))
	rest := c.Without(old)
	lead := rest.Leader()
	put(t, lead.Client(), "meanwhile", "2")
	check(t, syscall.Kill(old.Pid(), syscall.SIGCONT))
	waitLevel(t, c)
	for _, m := range c.Members {
		if get(t, m.Client(), "before") != "1" || get(t, m.Client(), "meanwhile") != "2" {
			t.Errorf("%s lacks acknowledged writes", m.Name)
		}
		noPanic(t, m.Output())
	}
	put(t, old.Client(), "after", "3")
	// A cluster with a single member must also accept writes after a pause.
	single := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t))
	check(t, syscall.Kill(single.Pid(), syscall.SIGSTOP))
	time.Sleep(2 * time.Second) // the pause must be longer than the election timeout
	check(t, syscall.Kill(single.Pid(), syscall.SIGCONT))
	put(t, single.Client(), "k", "v")
}

func fillKeys(t *testing.T, client *clientv3.Client, keys, bytes int) {
	t.Helper()
	value := text(bytes)
	for i := range keys {
		put(t, client, fmt.Sprintf("k%04d", i), value)
	}
}

// awaitTrimmedLogs waits until the members have dropped the start of their logs, which they can do only after a commit.
// A member that has missed these entries then needs a state transfer.
func awaitTrimmedLogs(c *proc.Cluster) {
	for _, m := range c.Members {
		m.WaitOutput("saved snapshot")
	}
}
