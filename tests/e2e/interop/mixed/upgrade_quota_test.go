package mixed

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

// TestUpgradeNearQuota upgrades members whose data takes 80 % of their quota, and then goes back. Meanwhile, clients
// replace values, and the cluster compacts and takes backups by itself. No write may be refused for lack of space, and
// the backups must restore all keys.
func TestUpgradeNearQuota(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	const quota = 32 << 20
	old, current := oldAndCurrent(t)
	repository := filepath.Join(t.TempDir(), "backups")
	c := proc.Start(t, old.upkeep, 3, append(proc.Steady(), fmt.Sprint("--quota-backend-bytes=", quota),
		"--auto-compaction-retention=5s", "--upkeep-settle=0s", "--upkeep-backup-to="+repository,
		"--upkeep-backup-full-interval=1m", "--upkeep-backup-incremental-interval=2s")...)
	client := c.Client()
	keys := 0
	// The size is read only after every 20th key.
	for ; keys%20 != 0 || c.Members[0].Status().DbSizeInUse < quota*8/10; keys++ {
		if err := putUneven(t.Context(), client, keys); err != nil {
			t.Fatal(err)
		}
	}
	counters := writes.StartCounters(t, writerKeys, writerKeys*writerPause, client)
	keepReplacing(t, client, keys)
	for _, to := range []programs{current, old} {
		for _, m := range c.Members {
			change(m, to.upkeep)
			c.MoveLeader(client, m)
			proc.Run(t, exec.Command(to.upkeepctl, "--endpoints", m.ClientURL, "--command-timeout=2m", "defrag"))
			step := m.Name + " runs " + to.name
			awaitWrites(t, counters, step)
			counters.Check(step, m.Client())
			checkRestore(t, client, to, repository)
			t.Logf("%s, with a file of %d %% of the quota", step, 100*m.Status().DbSize/quota)
		}
		proc.Run(t, exec.Command(to.upkeepctl, "--endpoints", c.Endpoints(), "maintenance", "check"))
	}
}

// putUneven writes a value of up to 20 KB, whose size depends on the key.
func putUneven(ctx context.Context, client *clientv3.Client, key int) error {
	_, err := client.Put(ctx, fmt.Sprint("uneven", key), strings.Repeat("v", key*7919%20_000))
	return err
}

// keepReplacing writes the keys again until the test ends. Writes may fail while a member restarts.
func keepReplacing(t *testing.T, client *clientv3.Client, keys int) {
	var writing sync.WaitGroup
	writing.Go(func() {
		for n := 0; routine.Sleep(t.Context(), 100*time.Millisecond) == nil; n++ {
			if err := putUneven(t.Context(), client, n*31%keys); errors.Is(err, rpctypes.ErrNoSpace) {
				t.Errorf("replacing a value: %v", err)
				return
			}
		}
	})
	t.Cleanup(writing.Wait)
}

// checkRestore restores a new revision from the backups, and compares all keys.
func checkRestore(t *testing.T, client *clientv3.Client, version programs, repository string) {
	t.Helper()
	want := awaitBackup(t, client, repository)
	dir, peerURL := filepath.Join(t.TempDir(), "restored"), proc.PeerURLs(t, "http", 1)[0]
	proc.Run(t, exec.Command(version.upkeepctl, "restore", "--from", repository, "--data-dir", dir,
		"--to-revision", fmt.Sprint(want.revision), "--bump-revision=0", "--name", "m0",
		"--initial-cluster", "m0="+peerURL, "--initial-advertise-peer-urls", peerURL))
	restored := proc.Single(t, version.upkeep, dir, peerURL)
	defer restored.Stop()
	if got := summarize(t, restored.Client()); got != want {
		t.Fatalf("the restored member has %+v, want %+v", got, want)
	}
}

// awaitBackup keeps reading all keys until a backup contains one of the states that it has read, and returns that one.
// A single state would not do: if a backup takes longer than the retention, some revisions are in no backup.
func awaitBackup(t *testing.T, client *clientv3.Client, dir string) (saved summary) {
	t.Helper()
	repository, err := backup.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	var seen []summary
	wait.ForSuccess(t, "a backup contains a new revision", func() (err error) {
		seen = append(seen, summarize(t, client))
		for _, saved = range seen {
			if _, err = repository.PlanRestore(t.Context(), backup.Target{Revision: saved.revision}); err == nil {
				break
			}
		}
		return err
	})
	return saved
}

// summary describes all keys at one revision.
type summary struct {
	revision, keys int64
	checksum       uint32
}

func summarize(t *testing.T, client *clientv3.Client) summary {
	t.Helper()
	all, err := client.Get(t.Context(), "", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	sum := crc32.NewIEEE()
	for _, kv := range all.Kvs {
		fmt.Fprintln(sum, string(kv.Key), string(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
	}
	return summary{all.Header.Revision, all.Count, sum.Sum32()}
}
