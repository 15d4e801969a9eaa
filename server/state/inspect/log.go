package inspect

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Log returns entries of the log, and a list of the log files. It names the revisions of the entries that this process has applied recently.
func (m Inspector) Log(ctx context.Context, r *inspectpb.LogRequest) (*inspectpb.LogResponse, error) {
	files, err := logFiles(m.Files, m.LogDir, m.SnapDir)
	if err != nil {
		return nil, err
	}
	// Read the lowest index first. The indexes may increase in the meantime, so in another order, the durable index might seem to be
	// greater than the applied one.
	durable, _ := m.Backend.Durable()
	applied := m.Node.Reached().Index
	extent := m.Node.Extent()
	resp := &inspectpb.LogResponse{
		Member: m.self(), Revisions: m.revisions(), Files: files, FirstIndex: files[0].Index, LastIndex: extent.Last,
		Committed: extent.Committed, Applied: applied, Durable: durable,
	}
	log, err := m.section(ctx, r, resp, extent.InFiles)
	if errors.Is(err, wal.ErrReleased) {
		// The log has a gap, because this member has received a database from another member instead of the missing entries. Start after
		// the gap.
		resp.FirstIndex = extent.InFiles + 1
		log, err = m.section(ctx, r, resp, extent.InFiles)
	}
	if err != nil {
		return nil, err
	}
	resp.Entries = log.show(applied)
	for _, e := range resp.Entries {
		if revisions, known := m.Revisions.Of(e.Index, len(e.Commands)); known {
			for i, rev := range revisions {
				e.Commands[i].Revision, e.Commands[i].Known = rev, true
			}
		}
	}
	return resp, nil
}

// section reads the requested part of the log. Entries up to the index inFiles are no longer in memory, so they are
// read from the log files.
func (m Inspector) section(
	ctx context.Context, r *inspectpb.LogRequest, resp *inspectpb.LogResponse, inFiles uint64,
) (*section, error) {
	from, count, err := window(r, resp.FirstIndex, resp.LastIndex)
	if err != nil {
		return nil, err
	}
	log := &section{from: from, count: count}
	read := func() error {
		err := m.Node.ReadLog(log.from, func(entries []*raftpb.Entry) error {
			for _, e := range entries {
				if log.add(e); log.full() {
					return errEnough
				}
			}
			return ctx.Err()
		})
		if errors.Is(err, errEnough) {
			return nil
		}
		return err
	}
	if log.from > inFiles {
		return log, read()
	}
	// A call that reads the files keeps a whole segment in memory, so allow only one at a time.
	select {
	case m.logTurn <- struct{}{}:
		defer func() { <-m.logTurn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return log, read()
}
