package migration

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

// replaceLog applies all entries that are known to be committed, and flushes the database. Then it replaces the log
// with one that starts after these entries.
func (m *stoppedMember) replaceLog(ctx context.Context, log *boot.Opened, opts Options) error {
	r := &m.state
	conf, tail, err := applyCommitted(r, log.ID, log.Recovered)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(tail, raftnode.Own); i >= 0 {
		if !opts.Force {
			return fmt.Errorf("the log %s ends with %d %w: start all members once more, let them run for some seconds without "+
				"writing to them, and stop them; or use --force to drop these entries, although they may have been acknowledged",
				m.dir.WAL, len(tail)-i, ErrUncommitted)
		}
		opts.Logger.Warn("dropped the end of the log", zap.Int("entries", len(tail)-i), zap.Uint64("from-index", tail[i].GetIndex()))
		tail = tail[:i]
	}
	if err := r.Backend.Flush(ctx); err != nil {
		return err
	}
	index, term := r.Backend.Durable()
	if index == 0 {
		return nil // the member has joined a cluster but received no entries yet
	}
	snap := r.Cluster.Snap(index, term)
	snap.ConfState = conf
	snap.Version = opts.Version
	if _, err := snapfile.Write(m.boot.Disk.Files(), m.dir.Snap, snap); err != nil {
		return err
	}
	opts.Logger.Info("applied the log to the database", zap.Uint64("index", index), zap.Int("entries-left", len(tail)))
	return log.WAL.Rebase(&walpb.Snapshot{Index: new(index), Term: new(term), ConfState: wal.FromConfState(conf)}, tail,
		log.Recovered.Resume(index))
}

// applyCommitted applies the entries that are known to be committed. It returns the resulting configuration and the remaining entries. If
// this member is the only voter, every entry in its log is committed.
func applyCommitted(r *replica.State, self uint64, recovered *wal.Recovered) (*raftpb.ConfState, []*raftpb.Entry, error) {
	base, applied := recovered.Snapshot.GetIndex(), r.Applied()
	conf := r.Cluster.ConfState()
	entries := recovered.Entries[applied-base:]
	commit := max(recovered.HardState.GetCommit(), applied)
	known := min(int(commit-applied), len(entries))
	conf, err := raftnode.Replay(r.Machine, conf, entries[:known])
	for entries = entries[known:]; err == nil && len(entries) > 0; entries = entries[1:] {
		if len(conf.GetVoters()) != 1 || conf.GetVoters()[0] != self {
			break
		}
		conf, err = raftnode.Replay(r.Machine, conf, entries[:1])
	}
	return conf, entries, err
}
