//go:build linux

package badinput

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/internal/wait"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestKillDuringTransfer repeatedly kills the receiver and the sender of a state transfer. In the end, all members must
// have the same history.
func TestKillDuringTransfer(t *testing.T) {
	t.Parallel()
	const keys = 64
	c := proc.Start(t, upkeep(t), 3, "--snapshot-count=20", "--snapshot-catchup-entries=5", "--upkeep-keep-log-bytes=-1")
	lagging := c.Follower()
	lagging.Kill()
	fillKeys(t, c.Without(lagging).Leader().Client(), keys, 1<<20)
	incoming := filepath.Join(lagging.DataDir, "member", "snap", "*.snap.db*")
	interrupted := 0
	arriving := func(from int64) {
		wait.Until(t, "the transfer", func() bool {
			found, _ := filepath.Glob(incoming)
			for _, path := range found {
				if info, err := os.Stat(path); err == nil && info.Size() >= from {
					interrupted++
					return true
				}
			}
			// On a busy machine, the transfer may end before the test notices it. Then the database has its full size.
			info, err := os.Stat(database(lagging))
			return err == nil && info.Size() >= keys<<20
		})
	}
	for i := range 3 {
		lagging.Launch()
		arriving(int64(i) * (keys << 20) / 3)
		lagging.Kill()
	}
	lagging.Launch()
	arriving(keys << 20 / 4)
	if interrupted == 0 {
		t.Error("no transfer was interrupted")
	}
	sender := c.Without(lagging).Leader()
	sender.Kill()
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
