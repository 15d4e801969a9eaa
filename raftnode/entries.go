package raftnode

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Extent describes which entries a member's log contains.
type Extent struct {
	// Last is the last entry that is durable on this member.
	Last uint64
	// InFiles is the last entry that is only in the files of the log. Later entries are also in memory.
	InFiles uint64
	// Committed is the last entry in this log that is known to be committed.
	Committed uint64
}

// Extent returns the extent of this member's log.
func (n *Node) Extent() Extent {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	last := n.store.lastLocked()
	return Extent{Last: last, InFiles: n.store.base, Committed: min(last, n.indexes.committed.Load())}
}

// ReadLog calls fn with the durable entries from the given index to the end of the log, in order. If fn returns an error, ReadLog stops and
// returns this error. Entries that are no longer in memory are read from the files, one segment at a time. If the first entry is not in the
// files either, the error is wal.ErrReleased. The entries are shared and must not be modified.
func (n *Node) ReadLog(from uint64, fn func([]*raftpb.Entry) error) error {
	for {
		last, _ := n.store.LastIndex()
		if from > last {
			return nil
		}
		entries, err := n.store.Entries(from, last+1, maxMessageBytes)
		if errors.Is(err, raft.ErrCompacted) {
			next, err := n.readFiles(from, fn)
			if err != nil || next == from {
				// If there is no error, the files contain no more entries at the moment. They may end shortly before the first entry in
				// memory, until the next write to the log.
				return err
			}
			from = next
			continue
		}
		if err != nil { // the end of the log was replaced in the meantime
			return nil
		}
		if err := fn(entries); err != nil {
			return err
		}
		from += uint64(len(entries))
	}
}

// readFiles calls fn with the entries that are no longer in memory, in order, beginning with the given index. It returns the index of the
// next entry to read.
func (n *Node) readFiles(from uint64, fn func([]*raftpb.Entry) error) (next uint64, err error) {
	log := n.cfg.WAL.ReadFrom(from)
	err = log.Read(func(entries []*raftpb.Entry) error {
		if first, _ := n.store.FirstIndex(); entries[0].GetIndex() >= first {
			next = entries[0].GetIndex()
			return errInMemory
		}
		return fn(entries)
	})
	if errors.Is(err, errInMemory) {
		return next, nil
	}
	return log.Next(), err
}

var errInMemory = errors.New("the rest is in memory")

// Commands returns the commands in an entry. The empty entry of a new leader has none. There are several if proposals were coalesced.
func Commands(e *raftpb.Entry) ([]*pb.InternalRaftRequest, error) {
	return decodeCommands(e.GetData(), nil)
}
