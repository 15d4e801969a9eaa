package budget

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// manyKeys is the number of keys above which the garbage of a start is worth a collection, even in a process that
	// the member shares with other code.
	manyKeys = 100_000
	// settleTime is the time after which a ready member has normally learned that the others have its old log entries,
	// and has dropped them from memory.
	settleTime = 10 * time.Second
)

// StartGarbage returns the memory of a start to the operating system. A start reads the log and the keys, which leaves
// more garbage than live memory. An idle member allocates so little that Go would keep this memory for minutes.
type StartGarbage struct {
	OwnsProcess bool // nothing but this member runs in the process
	Ready       <-chan struct{}
}

// Release is called before a member with the given number of keys becomes ready.
func (g StartGarbage) Release(keys int) {
	if g.OwnsProcess || keys > manyKeys {
		debug.FreeOSMemory()
	}
}

// ReleaseOldEntries releases memory once more, for the log entries that the start has read.
func (g StartGarbage) ReleaseOldEntries(ctx context.Context) {
	if g.OwnsProcess && routine.Await(ctx, g.Ready) == nil && routine.Sleep(ctx, settleTime) == nil {
		debug.FreeOSMemory()
	}
}
