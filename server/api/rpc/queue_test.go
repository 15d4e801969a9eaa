package rpc_test

import (
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// If a caller gets an error while it waits in the queue, its key must be deleted. Otherwise nobody could get past it while its lease lives.
func TestFailedCallersLeaveTheQueue(t *testing.T) {
	name := []byte("ann")
	for method, request := range map[string]proto.Message{
		"/v3lockpb.Lock/Lock":             &v3lockpb.LockRequest{Name: name},
		"/v3electionpb.Election/Campaign": &v3electionpb.CampaignRequest{Name: name},
	} {
		virtual.Test(t, func(t *testing.T) {
			h := startGuarded(t)
			kv, ann, root := pb.NewKVClient(h.conn), h.as("ann"), h.as("root")
			queued := func() int64 {
				return must(kv.Range(root, &pb.RangeRequest{Key: []byte("ann/"), RangeEnd: []byte("ann0")}))(t).Count
			}
			must(kv.Put(root, &pb.PutRequest{Key: []byte("ann/1")}))(t)
			result := make(chan error)
			go func() { result <- h.conn.Invoke(ann, method, request, &emptypb.Empty{}) }()
			synctest.Wait()
			if n := queued(); n != 2 {
				t.Fatalf("%s: the queue has %d keys, want 2", method, n)
			}
			// When its turn comes, the caller cannot read the queue.
			must(pb.NewAuthClient(h.conn).RoleDelete(root, &pb.AuthRoleDeleteRequest{Role: "ann"}))(t)
			must(kv.DeleteRange(root, &pb.DeleteRangeRequest{Key: []byte("ann/1")}))(t)
			if err := <-result; message(err) != "etcdserver: permission denied" || queued() != 0 {
				t.Errorf("%s: got %v, and %d keys are left", method, err, queued())
			}
		})
	}
}
