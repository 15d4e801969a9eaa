package mvcc

import (
	"time"

	"go.uber.org/zap"
)

// CompactionInfo describes a compaction that has finished.
type CompactionInfo struct {
	Revision     int64
	Scanned      int           // changes examined
	Deleted      int           // changes deleted
	Keys         int           // keys left in the index
	Duration     time.Duration // of the background work
	LongestPiece time.Duration // longest chunk, without the pause after it
	IndexHold    time.Duration // longest time for which the index was locked without a break
}

// CompactionProgress is the progress of the running compaction. If the compaction was interrupted, only Revision is
// set.
type CompactionProgress struct {
	Revision    int64
	Done, Total int64 // main revisions, counted from the first one that was examined
	Scanned     int   // changes examined so far
	Deleted     int   // changes deleted so far
	Took        time.Duration
	// PieceDeleted and PieceTook describe the latest chunk.
	PieceDeleted int
	PieceTook    time.Duration
}

// announce keeps the hash of a finished compaction, writes etcd's log lines, and calls Config.OnCompaction.
func (s *Store) announce(job *compaction, d *deletion) {
	hash := zap.Skip()
	if d.hash != nil {
		s.hashes.add(cachedHash{HashKVResult: d.hash.result(), hadKeys: d.keepsPut})
		hash = zap.Uint32("hash", d.hash.result().Hash)
		s.logger.Info("storing new hash", hash, zap.Int64("revision", job.rev),
			zap.Int64("compact-revision", job.previous))
	}
	s.logger.Info("finished scheduled compaction", append([]zap.Field{
		zap.Int64("compact-revision", job.rev), zap.Duration("took", d.info.Duration),
		zap.Int("deleted", d.info.Deleted), zap.Int("number-of-keys-compacted", d.info.Deleted), hash,
	}, s.backend.Sizes().Fields()...)...)
	if s.cfg.OnCompaction != nil {
		s.cfg.OnCompaction(d.info)
	}
}
