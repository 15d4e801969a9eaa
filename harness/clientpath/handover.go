package clientpath

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// handoverTime is how long the command "lead" waits for the next write of a busy client, in real time. Clients count as
// busy for busyTime after a write.
const handoverTime, busyTime = 300 * time.Millisecond, time.Second

// Handover makes a busy client lose a write during the command "lead", as it would on etcd. Virtual members need no
// time for the transfer, so a client outside of the bubble would never meet it.
type Handover struct {
	busyUntil atomic.Int64 // in real time
	// From is the former leader if the last command has moved leadership. dropping is the same during Linger.
	From, dropping atomic.Pointer[Port]
}

// Linger is called outside of the bubble, at the end of the command "lead".
func (h *Handover) Linger(ctx context.Context, began time.Duration) {
	if from := h.From.Swap(nil); from != nil && int64(began) < h.busyUntil.Load() {
		h.dropping.Store(from)
		defer h.dropping.Store(nil)
		vclock.Await(ctx, handoverTime, func() bool { return h.dropping.Load() == nil })
	}
}

// drop returns an error if a request to the named member is the write that gets lost.
func (h *Handover) drop(request any, name string) error {
	if a, _ := faults.AccessOf(request); !a.Write || a.Call != "" {
		return nil
	}
	h.busyUntil.Store(int64(virtualtime.Real() + busyTime))
	switch from := h.dropping.Swap(nil); {
	case from == nil:
		return nil
	case from.name == name:
		return grpcstatus.Error(codes.Unknown, "raft proposal dropped")
	}
	return raftnode.ErrTimeout
}
