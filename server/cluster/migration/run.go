package migration

import (
	"context"
	"errors"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/quota/room"
)

// Run converts the data directory of a stopped member so that etcd can start from it. It applies all entries that are
// known to be committed and flushes the database. Then it replaces the log with one that starts after these entries.
//
// Run can be interrupted at any step. The directory then works with either Upkeep or etcd, and calling Run again
// completes the conversion.
func Run(ctx context.Context, opts Options) error {
	m := newStoppedMember(opts)
	done, err := m.boot.Migrated(opts.Version)
	if err == nil && done {
		version := strings.TrimSuffix(opts.Version, ".0")
		opts.Logger.Info("storage version up-to-date", zap.String("storage-version", version))
		return errors.Join(warnOfLearners(ctx, m.dir.DB, opts), m.close())
	}
	if err == nil {
		err = m.convert(ctx, opts)
	}
	if err = errors.Join(err, m.close()); err != nil {
		return err
	}
	if err := m.dir.SetVersion(opts.Version); err != nil {
		return err
	}
	opts.Logger.Info("updated storage version", zap.String("new-storage-version", opts.Version))
	return warnOfLearners(ctx, m.dir.DB, opts)
}

// convert executes the steps of Run that need the state machine.
func (m *stoppedMember) convert(ctx context.Context, opts Options) error {
	log, err := m.boot.Open(ctx)
	if err != nil {
		return err
	}
	defer log.WAL.Close()
	if err := m.load(ctx, log); err != nil {
		return m.dir.Unusable(err)
	}
	if err := m.replaceLog(ctx, log, opts); err != nil {
		return err
	}
	if flags := room.FlagsFor(m.room.Policy()); flags != "" {
		opts.Logger.Warn("etcd ignores the maintenance policy; "+
			"start the member with these flags, but keep a larger quota", zap.String("flags", flags))
	}
	return nil
}
