package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// errEmptyDataDir is the error for --data-dir "". The usual cause is an unset shell variable. Without this error, the
// command would work on the running members instead.
var errEmptyDataDir = badArgs("--data-dir is empty; name a data directory, or omit the flag for running members")

const (
	defaultLockTimeout = 10 * time.Second
	lockRetry          = 100 * time.Millisecond
)

// unlocked calls fn, and repeats the call while another process has the file open, such as a server that is still
// stopping. It gives up after the timeout. A timeout of 0 means no limit.
func unlocked(ctx context.Context, timeout time.Duration, fn func() error) error {
	for start := time.Now(); ; {
		err := fn()
		if !errors.Is(err, backend.ErrLocked) || timeout > 0 && time.Since(start) >= timeout {
			return err
		}
		if err := routine.Sleep(ctx, lockRetry); err != nil {
			return err
		}
	}
}

// keepOwner calls vfs.KeepOwner. etcdutl does without this step, so a missing permission only causes a warning.
func (s *streams) keepOwner(dataDir, walDir string) error {
	err := vfs.KeepOwner(dataDir, walDir)
	if !vfs.IsRefused(err) {
		return err
	}
	s.logger().Warn("the new files belong to root; use chown -R before a member runs as the owner of the directory",
		zap.String("data-dir", dataDir), zap.Error(err))
	return nil
}

// fileExists returns an error if path is not an existing file. Without this check, a misspelled name would create a
// new, empty database.
func fileExists(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s is a directory", path)
	}
	return err
}

func newHashKV(a *app) *cobra.Command {
	var options snapshot.FileOptions
	var revision int64
	cmd := &cobra.Command{
		Use:   "hashkv <filename>",
		Args:  oneArgument,
		Short: "Shows the hash of the key history in a file",
		Long: `Shows the hash of the key history in a snapshot or database file. 'endpoint
hashkv' shows the same hash for a server with the same history. The file is only
read.`,
	}
	lockTimeout(cmd, &options)
	cmd.Flags().Int64Var(&revision, "rev", 0, "largest revision to hash (default: the newest)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		out, err := a.settings(cmd)
		if err != nil {
			return err
		}
		if err := fileExists(args[0]); err != nil {
			return err
		}
		path, remove, err := snapshot.Unpack(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		hash, err := snapshot.HashKV(cmd.Context(), path, revision, options)
		if err = errors.Join(err, remove()); err != nil {
			return err
		}
		return out.Print(printer.FileHash{
			Hash: hash.Hash, HashRevision: hash.HashRevision, CompactRevision: hash.CompactRevision,
		})
	}
	return cmd
}
