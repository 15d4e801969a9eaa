package server

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// A start reads the log and the keys, which leaves more garbage than live memory. An idle member allocates so little
// that Go would keep this memory for minutes.

const (
	// manyKeys is the number of keys above which the garbage of a start is worth a collection, even in a process that
	// the member shares with other code.
	manyKeys = 100_000
	// settleTime is the time after which a ready member has normally learned that the others have its old log entries,
	// and has dropped them from memory.
	settleTime = 10 * time.Second
)

// releaseGarbage returns unused memory to the operating system.
func (s *Server) releaseGarbage() {
	if s.ownsProcess || s.replica.Store.Stats().Keys > manyKeys {
		debug.FreeOSMemory()
	}
}

// releaseOldEntries calls releaseGarbage once more, for the log entries that the start has read.
func (s *Server) releaseOldEntries(ctx context.Context) {
	if s.ownsProcess && routine.Await(ctx, s.life.Ready) == nil && routine.Sleep(ctx, settleTime) == nil {
		s.releaseGarbage()
	}
}
