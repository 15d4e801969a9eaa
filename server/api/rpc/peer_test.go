package rpc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// startPeer starts an etcd server and returns a connection to it.
func startPeer(t *testing.T) *grpc.ClientConn {
	t.Helper()
	m := proc.Single(t, proc.Peer(t, "etcd"), t.TempDir(), "http://"+ports.Address(t), "--unsafe-no-fsync")
	return m.Client().ActiveConnection()
}

// TestPeerTxnChecks sends random transactions to an etcd server. checkTxn must refuse the same transactions with the
// same errors.
func TestPeerTxnChecks(t *testing.T) {
	conn := startPeer(t)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	seed := uint64(time.Now().UnixNano())
	rng := rand.New(rand.NewPCG(seed, 0))
	refused := 0
	const rounds = 3000
	for range rounds {
		txn := randomTxn(rng, 3)
		err := conn.Invoke(ctx, "/etcdserverpb.KV/Txn", txn, &pb.TxnResponse{}, grpc.WaitForReady(true))
		want := fmt.Sprint(status.Convert(err).Message())
		got := ""
		if err := checkTxn(txn, config.DefaultMaxTxnOps); err != nil {
			got = apierror.TextPrefix + err.Error()
			refused++
		}
		if got != want {
			t.Fatalf("seed %d: %v\netcd %q\nours %q", seed, txn, want, got)
		}
	}
	if refused < rounds/20 || refused > rounds*19/20 {
		t.Errorf("%d of %d transactions were refused, want a more balanced mix", refused, rounds)
	}
}

func randomTxn(rng *rand.Rand, depth int) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	if rng.IntN(2) == 0 {
		txn.Compare = append(txn.Compare, &pb.Compare{Key: []byte("a"), Result: pb.Compare_GREATER})
	}
	for range rng.IntN(3) {
		txn.Success = append(txn.Success, randomOp(rng, depth))
	}
	for range rng.IntN(3) {
		txn.Failure = append(txn.Failure, randomOp(rng, depth))
	}
	return txn
}

func randomOp(rng *rand.Rand, depth int) *pb.RequestOp {
	key := func() []byte { return []byte{'a' + byte(rng.IntN(8))} }
	end := func() []byte {
		switch rng.IntN(4) {
		case 0:
			return []byte{0}
		case 1:
			return nil
		}
		return key()
	}
	switch n := rng.IntN(10); {
	case n < 4 && depth > 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: randomTxn(rng, depth-1)}}
	case n < 7:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key()}}}
	case n < 9:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: key(), RangeEnd: end()}}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key(), RangeEnd: end()}}}
}
