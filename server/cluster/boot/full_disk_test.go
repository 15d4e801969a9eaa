package boot_test

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Some disks need space even to overwrite data. A restart on such a disk waits for space, until it is cancelled.
func TestRestartWaitsForSpace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cfg := config.Default()
		cfg.DataDir = t.TempDir()
		cfg.Complete()
		files := testfs.NewFaulty(vfs.OS{})
		startWithin := func(patience time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			disk := boot.Disk{FS: files, LogSegmentBytes: 1 << 20}
			b := boot.New(boot.Options{Config: cfg, Logger: zap.NewNop(), Disk: disk, ClusterVersion: "3.7.0"})
			defer b.Close()
			if err := errors.Join(b.CheckDirectory(), boot.NewDir(cfg).Prepare(zap.NewNop())); err != nil {
				return err
			}
			o, err := b.Open(ctx)
			if err != nil {
				return err
			}
			return o.WAL.Close()
		}
		if err := startWithin(time.Second); err != nil {
			t.Fatal(err)
		}
		files.Inject(testfs.Rule{Ops: testfs.OpWrite, Match: "*.wal", Err: syscall.ENOSPC})
		time.AfterFunc(time.Minute, files.Clear)
		if err := startWithin(10 * time.Second); !vfs.IsFull(err) {
			t.Errorf("a start that was cancelled on a full disk: %v", err)
		}
		if err := startWithin(time.Hour); err != nil {
			t.Errorf("a start that gets space in time: %v", err)
		}
	})
}
