// Package migration prepares the data directory of a stopped member for etcd. It opens only the parts of the member
// that apply its log, so that upkeepctl need not link the rest of the server.
package migration

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/etcdrelease"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Options are the options of a migration.
type Options struct {
	DataDir string
	WALDir  string // empty: inside DataDir
	// Version is the etcd version that will start from the directory, such as "3.7.0".
	Version string
	// Force drops entries at the end of the log that etcd cannot read, even if they may be committed. Without Force,
	// the migration fails with ErrUncommitted.
	Force  bool
	Logger *zap.Logger
}

// ErrUncommitted is returned if the log ends with entries that etcd cannot read, and this member cannot determine
// whether they are committed.
var ErrUncommitted = errors.New(
	"entries that etcd cannot read, and it is unknown whether a majority of the members has them")

// warnOfLearners logs a warning if etcd needs a flag to start with the learners in a database.
func warnOfLearners(ctx context.Context, path string, opts Options) error {
	file, err := backend.OpenFile(ctx, path)
	if err != nil {
		return err
	}
	defer file.Close()
	members := membership.New(0, 0)
	if err := members.Load(file.Scan); err != nil {
		return err
	}
	if flag := etcdrelease.LearnersFlag(len(members.ConfState().Learners)); flag != "" {
		opts.Logger.Warn("etcd does not start with its default flags", zap.String("needs", flag))
	}
	return nil
}
