package engine

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// contend lets a frozen clock run for a call of Lock or Campaign, except while another client is the holder. Like any other call, it may need
// time for an election, a slow link or a slow disk. But if time passed while it waits for the holder, leases would expire without the command
// "advance".
//
// The caller must call the returned function when the member has handled the request.
func (*virtualKind) contend(o observer, name []byte, lease int64) (done func()) {
	ctx, cancel := context.WithCancel(context.Background())
	end := o.bubble.Calls.Begin(quorumTimeout)
	go func() {
		defer func() { end() }()
		// Most calls complete before this sleep ends, and cost no further request.
		if routine.Sleep(ctx, waitingCallTime) != nil {
			return
		}
		client := o.ownClient()
		defer client.Close()
		prefix := string(name) + "/"
		deleted, stop := o.changes.Deletions(prefix)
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
				end = o.bubble.Calls.Begin(quorumTimeout)
			case <-ctx.Done():
			}
		}
	}()
	return cancel
}

// ownClient returns a new client of the member. Its calls are not observed.
func (o observer) ownClient() *clientv3.Client {
	o.ports.Lock()
	m := o.ports.byName[o.member].member
	o.ports.Unlock()
	return m.newClient()
}
