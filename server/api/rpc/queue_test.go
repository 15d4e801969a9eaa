package rpc

import (
	"context"
	"errors"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// unreadable is a store that can be written, but not read.
type unreadable struct{ KV }

func (unreadable) LinearizableRead(context.Context) error { return errors.New("no answer") }

// If a caller gets an error while it waits in the queue, its key must be deleted. Otherwise nobody could get past it while its lease lives.
func TestFailedCallersLeaveTheQueue(t *testing.T) {
	for name, call := range map[string]func(h *harness) error{
		"Lock": func(h *harness) error {
			_, err := v3lockpb.NewLockClient(h.conn).Lock(h.ctx, &v3lockpb.LockRequest{Name: []byte("q"), Lease: 0x77})
			return err
		},
		"Campaign": func(h *harness) error {
			_, err := v3electionpb.NewElectionClient(h.conn).Campaign(h.ctx, &v3electionpb.CampaignRequest{Name: []byte("q"), Lease: 0x77})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			deps := f.deps()
			deps.KV = unreadable{f}
			h := startWith(t, f, deps, Options{})
			for _, key := range []string{"q/1", "q/77"} { // the fake cannot create the caller's key
				must(f.Propose(h.ctx, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key)}}))(t)
			}
			if err := call(h); message(err) != "no answer" {
				t.Fatalf("got %v", err)
			}
			last := f.proposed[len(f.proposed)-1].GetTxn()
			unlessFirst := last.GetSuccess()[0].GetRequestTxn().GetFailure()
			if len(unlessFirst) != 1 || string(unlessFirst[0].GetRequestDeleteRange().GetKey()) != "q/77" {
				t.Errorf("the last write is %v, want the deletion of q/77", last)
			}
		})
	}
}
