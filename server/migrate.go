package server

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Migrate converts the data directory of a stopped member so that etcd can start from it. It applies all entries that are known to be
// committed and flushes the database. Then it replaces the log with one that starts after these entries.
//
// Migrate can be interrupted at any step. The directory then works with either Upkeep or etcd, and calling Migrate again completes the
// conversion.
func Migrate(ctx context.Context, opts migration.Options) error {
	cfg := config.Default()
	cfg.DataDir, cfg.WALDir = opts.DataDir, opts.WALDir
	cfg.Complete()
	s := newServer(lifetime.Attempt{Config: cfg}, Options{}) // without a logger: the messages of a running server would be confusing here
	close(s.life.Started)
	done, err := s.boot.Migrated(opts.Version)
	if err != nil || done {
		if done {
			opts.Logger.Info("storage version up-to-date", zap.String("storage-version", strings.TrimSuffix(opts.Version, ".0")))
			err = migration.WarnOfLearners(ctx, s.dir.DB, opts)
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
	return migration.WarnOfLearners(ctx, s.dir.DB, opts)
}

// migrate executes the steps of Migrate that need the state machine.
func (s *Server) migrate(ctx context.Context, opts migration.Options) error {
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
	if err := migration.ReplaceLog(ctx, &s.replica, log, s.snapFiles, opts); err != nil {
		return err
	}
	if flags := room.FlagsFor(s.room.Policy()); flags != "" {
		opts.Logger.Warn("etcd ignores the maintenance policy; "+
			"start the member with these flags, but keep a larger quota", zap.String("flags", flags))
	}
	return nil
}
