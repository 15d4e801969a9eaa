package backups

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestDamagedMemberIsNotBackedUp: the file of a member is damaged, and this has not been detected yet. There must be no
// backup of this member, because later backups that depend on it could not be restored. Another member must be backed
// up instead.
func TestDamagedMemberIsNotBackedUp(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, func(u *config.Upkeep) { u.CheckInterval, u.BackupIncrementalInterval = 0, 0 })
		// This value makes the bucket of keys large enough for a page of its own. bbolt stores a smaller bucket in the
		// page of its parent, and may copy the bucket to memory when opening it. Readers would then not see the damage
		// in the file.
		c.Put("filler", strings.Repeat("x", 3000))
		for i := range 20 {
			c.Put(fmt.Sprint("k", i), fmt.Sprint("precious-", i, "."))
		}
		time.Sleep(time.Minute)
		m := c.Follower()
		// The start then computes the checksums from the damaged file, so only a comparison can tell.
		m.Kill()
		check(t, os.RemoveAll(filepath.Join(filepath.Dir(m.DatabaseFile()), "index.checkpoint")))
		content, err := os.ReadFile(m.DatabaseFile())
		check(t, err)
		hit := 0
		for at := 0; ; hit++ {
			i := bytes.Index(content[at:], []byte("precious-7."))
			if i < 0 {
				break
			}
			// Old copies of the page may still be in the file, so all copies are damaged.
			m.FlipBit(m.DatabaseFile(), int64(at+i))
			at += i + 1
		}
		if hit == 0 {
			t.Fatal("the file does not contain the value")
		}
		m.Restart()
		opened, err := c.Leader().UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{
			Kind: schedulepb.Kind_BACKUP, Members: []uint64{m.Server().ID()},
			Parameters: []*schedulepb.Parameter{{Name: "backup", Value: "full"}},
		})
		check(t, err)
		var run *schedulepb.Run
		c.WaitFor(10*time.Minute, "the run to be over", func() bool {
			for _, r := range c.Leader().Maintenance().Runs {
				if r.Id == opened.Run && r.State != schedulepb.Run_OPEN {
					run = r
				}
			}
			return run != nil
		})
		if run.State != schedulepb.Run_FAILED || !strings.Contains(run.Message, "differs from that of 2 other members") {
			t.Errorf("the backup of the damaged member: %v", run)
		}
		before := time.Now()
		time.Sleep(3 * time.Hour)
		r, err := backup.Open(dir)
		check(t, err)
		inventory, err := r.List(context.Background())
		check(t, err)
		taken := 0
		for _, b := range inventory.Backups {
			if b.TakenAt.After(before) {
				taken++
				if b.MemberName == m.Name {
					t.Errorf("the backup %s is one of the damaged member", b.ID)
				}
			}
		}
		if taken < 2 {
			t.Errorf("there are %d backups of the other members", taken)
		}
	})
}
