//go:build linux

package badinput

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

func newLoopDisk(t *testing.T, fileSystem string, mebibytes int64) smallDisk {
	t.Helper()
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	check(t, os.WriteFile(image, nil, 0o600))
	check(t, os.Truncate(image, mebibytes<<20))
	for _, words := range [][]string{{"mkfs." + fileSystem, "-q", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Skipf("the test needs %s on a loop device: %v: %s", fileSystem, err, out)
		}
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return smallDisk{t, dir}
}

// TestFullBtrfs follows the manual after clients have filled the disk. The deleted keys are spread over the whole file,
// so the compaction writes all others again.
func TestFullBtrfs(t *testing.T) {
	longrun.Only(t)
	for name, copies := range map[string]bool{"with copy-on-write": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			disk := newLoopDisk(t, "btrfs", 400)
			if !copies {
				check(t, exec.Command("chattr", "+C", disk.dir).Run())
			}
			m := proc.Single(t, upkeep(t), filepath.Join(disk.dir, "data"), peerURL(t))
			client, value := m.Client(), text(900)
			var err error
			for n := 0; err == nil; {
				var ops []clientv3.Op
				for ; len(ops) < 128; n++ {
					ops = append(ops, clientv3.OpPut(fmt.Sprint(n%3, "/", n), value))
				}
				_, err = client.Txn(t.Context()).Then(ops...).Commit()
			}
			mustMatch(t, err.Error(), "database space exceeded")
			t.Logf("%d MiB are free at the alarm", disk.free()>>20)

			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			deleted, err := client.Delete(ctx, "0/", clientv3.WithRange("2/"))
			check(t, err)
			_, err = client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
			check(t, err)
			t.Logf("%d MiB are free after the compaction", disk.free()>>20)
			wait.ForSuccess(t, "space for a copy, which Btrfs frees with a delay", func() error {
				_, err := client.Defragment(ctx, m.ClientURL)
				return err
			})
			takesWrites(t, client)
		})
	}
}
