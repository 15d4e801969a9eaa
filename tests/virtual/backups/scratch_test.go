package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// freesInSteps reports whether the space of a removed file is freed gradually. This depends on the file system.
func freesInSteps(t *testing.T) (paused bool) {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "large"), make([]byte, 4<<20), 0o600))
	check(t, vfs.RemoveAllWithPauses(dir, func(time.Duration) { paused = true }))
	return paused
}

// A backup ends before the space of its test restore is free. The member counts this space until then.
func TestSpaceOfATestRestoreIsFreedLater(t *testing.T) {
	gradual := freesInSteps(t)
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := cluster.Start(t, cluster.Members(1), backupsTo(dir))
		for i := range 24 {
			c.Put(fmt.Sprint(i), strings.Repeat("v", 1<<20))
		}
		takeFull(c)
		backend := c.Member(0).Server().Replica().Backend
		if left := backend.NamelessBytes(); gradual && left == 0 {
			t.Error("the backup has waited until the space was free")
		}
		if v := list(t, repositoryIn(t, dir)).Backups[0].Verification; v == nil || v.Error != "" {
			t.Errorf("the verification is %+v", v)
		}
		c.WaitFor(time.Minute, "the space to be free", func() bool { return backend.NamelessBytes() == 0 })
		files, err := filepath.Glob(filepath.Join(c.Member(0).DataDir(), "*", "upkeep-verify-*"))
		if len(files) > 0 || err != nil {
			t.Errorf("the verification has left %v (%v)", files, err)
		}
	})
}
