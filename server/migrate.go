package server

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/etcdrelease"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// MigrateOptions are the options of Migrate.
type MigrateOptions struct {
	DataDir string
	WALDir  string // empty: inside DataDir
	// Version is the etcd version that will start from the directory, such as "3.7.0".
	Version string
	// Force drops entries at the end of the log that etcd cannot read, even if they may be committed. Without Force, Migrate returns
	// ErrUncommitted.
	Force  bool
	Logger *zap.Logger
}

// ErrUncommitted is returned if the log ends with entries that etcd cannot read, and this member cannot determine whether they are
// committed.
var ErrUncommitted = errors.New(
	"entries that etcd cannot read, and it is unknown whether a majority of the members has them")

// Migrate converts the data directory of a stopped member so that etcd can start from it. It applies all entries that are known to be
// committed and flushes the database. Then it replaces the log with one that starts after these entries.
//
// Migrate can be interrupted at any step. The directory then works with either Upkeep or etcd, and calling Migrate again completes the
// conversion.
func Migrate(ctx context.Context, opts MigrateOptions) error {
	cfg := config.Default()
	cfg.DataDir, cfg.WALDir = opts.DataDir, opts.WALDir
	cfg.Complete()
	s := newServer(lifetime.Attempt{Config: cfg}, Options{}) // without a logger: the messages of a running server would be confusing here
	close(s.life.Started)
	done, err := s.boot.Migrated(opts.Version)
	if err != nil || done {
		if done {
			opts.Logger.Info("storage version up-to-date", zap.String("storage-version", strings.TrimSuffix(opts.Version, ".0")))
			err = warnOfLearners(ctx, s.dir.DB, opts)
		}
		return errors.Join(err, s.life.Stop(nil))
	}
	err = s.migrate(ctx, opts)
	if err = errors.Join(err, s.life.Stop(nil)); err != nil {
		return err
	}
	if err := s.dir.SetVersion(opts.Version); err != nil {
		return err
	}
	opts.Logger.Info("updated storage version", zap.String("new-storage-version", opts.Version))
	return warnOfLearners(ctx, s.dir.DB, opts)
}

// warnOfLearners logs a warning if etcd needs a flag to start with the learners in a database.
func warnOfLearners(ctx context.Context, path string, opts MigrateOptions) error {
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

// migrate executes the steps of Migrate that need the state machine.
func (s *Server) migrate(ctx context.Context, opts MigrateOptions) error {
	var err error
	if s.tokens, err = s.cfg.parseTokens(); err != nil {
		return err
	}
	log, err := s.boot.Open(ctx)
	if err != nil {
		return err
	}
	defer log.WAL.Close()
	if err := s.loadReplica(log); err != nil {
		return s.dir.Unusable(err)
	}
	// The migration drops the checksums, so this is the last chance to notice damage.
	if err := cmp.Or(s.replica.Store.CompleteCheck(ctx), s.replica.Backend.Damage()); err != nil {
		return s.dir.Unusable(err)
	}
	if err := s.migrateLog(ctx, log, opts); err != nil {
		return err
	}
	if flags := room.FlagsFor(s.room.Policy()); flags != "" {
		opts.Logger.Warn("etcd ignores the maintenance policy; "+
			"start the member with these flags, but keep a larger quota", zap.String("flags", flags))
	}
	return nil
}
