package clientpath

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// The functions in this file decide how long a frozen clock runs for a call.

// beginCall lets a frozen clock run for a call, until end is called or atMost has passed. Usually the clock jumps. It
// follows real time if the call may wait for a download, or for a blocked member while the client keeps its timeout to
// itself, as HTTP clients do. It also does so while a client's own defragmentation blocks a member; see beginBlock.
func (o Observer) beginCall(ctx context.Context, byHTTP bool, atMost time.Duration) (end func()) {
	if o.path.prolonged.Load() > 0 {
		return o.path.Bubble.Walk(atMost)
	}
	deadline, limited := ctx.Deadline()
	if limited && o.port.blocked() {
		// The client must time out by its own clock. If the member ended the call, etcd's client would repeat it until
		// the defragmentation is over.
		atMost = min(atMost, time.Until(deadline)-time.Millisecond)
	}
	downloading := o.path.LikeEtcd && o.port.Downloading()
	if downloading || byHTTP && !limited && slices.ContainsFunc(o.path.Ports(), (*Port).blocked) {
		return o.path.Bubble.Walk(atMost)
	}
	return o.path.Bubble.Calls.Begin(atMost)
}

// awaitCatchUp lets a frozen clock run until a new watcher has received its events from the past.
func (o Observer) awaitCatchUp(c *call, created *pb.WatchResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.starts) == 0 {
		return
	}
	if start := c.mu.starts[0]; o.path.LikeEtcd && start > 0 && start <= created.GetHeader().GetRevision() {
		o.path.Bubble.Walk(config.LikeCatchUpDelay)
	}
	c.mu.starts = c.mu.starts[1:]
}

// contend lets a frozen clock run for a call of Lock or Campaign, except while another client is the holder. Like any
// other call, it may need time for an election, a slow link or a slow disk. But if time passed while it waits for the
// holder, leases would expire without the command "advance".
//
// The caller must call the returned function when the member has handled the request.
func (o Observer) contend(name []byte, lease int64) (done func()) {
	client := o.port.client()
	if client == nil || o.path.Bubble.RealTime() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	end := o.path.Bubble.Calls.Begin(electionTime)
	go func() {
		defer func() { end() }()
		// Most calls complete before this sleep ends, and cost no further request.
		if routine.Sleep(ctx, waitingCallTime) != nil {
			return
		}
		prefix := string(name) + "/"
		deleted, stop := o.path.Test.Changes.Deletions(prefix)
		defer stop()
		for ctx.Err() == nil {
			first, err := client.Get(ctx, prefix, clientv3.WithFirstCreate()...)
			if err != nil || len(first.Kvs) == 0 || string(first.Kvs[0].Key) == history.ContenderKey(name, lease) {
				_ = routine.Sleep(ctx, waitingCallTime) // the loop checks ctx
				continue
			}
			end()
			select {
			case <-deleted:
				end = o.path.Bubble.Calls.Begin(electionTime)
			case <-ctx.Done():
			}
		}
	}()
	return cancel
}
