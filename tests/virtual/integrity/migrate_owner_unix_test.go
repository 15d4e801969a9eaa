//go:build unix

package integrity

import (
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A long migration writes a checkpoint. If root runs it and is killed, the service must be able to read that file.
func TestMigrationWritesForTheOwner(t *testing.T) {
	const service = 65534
	if os.Geteuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("k", "v")
		time.Sleep(time.Second)
		m := c.Follower()
		m.Kill()
		if err := os.Chown(m.DataDir(), service, service); err != nil {
			t.Fatal(err)
		}
		var checkpoint fs.FileInfo
		linger := zap.Hooks(func(e zapcore.Entry) (err error) {
			if strings.HasPrefix(e.Message, "applied the log") {
				time.Sleep(2 * time.Minute)
				checkpoint, err = os.Stat(boot.NewDir(&config.Config{DataDir: m.DataDir()}).IndexCheckpoint())
			}
			return err
		})
		logger := zaptest.NewLogger(t).WithOptions(linger)
		options := migration.Options{DataDir: m.DataDir(), Version: "3.6.0", Logger: logger}
		if err := migration.Run(t.Context(), options); err != nil || checkpoint == nil {
			t.Fatalf("the migration returns %v, and has written the checkpoint %v", err, checkpoint)
		}
		if owner := checkpoint.Sys().(*syscall.Stat_t).Uid; owner != service {
			t.Errorf("the owner of the checkpoint is %d, want %d", owner, service)
		}
	})
}
