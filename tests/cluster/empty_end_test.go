package cluster_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// withEmptyEnd makes the encoding of a message contain the field range_end with the length 0. Go's encoder would leave it out.
func withEmptyEnd[M proto.Message](m M) M {
	number := m.ProtoReflect().Descriptor().Fields().ByName("range_end").Number()
	m.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), nil))
	return m
}

// An empty end of a range means a single key, even if the client sends the field. etcd 3.7.3 takes it for all keys from that key on.
func TestEmptyRangeEndMeansOneKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		for _, key := range []string{"a", "b", "c"} {
			c.Put(key, key)
		}
		ctx, conn, a := t.Context(), c.Client().ActiveConnection(), []byte("a")
		kv, read := pb.NewKVClient(conn), withEmptyEnd(&pb.RangeRequest{Key: a})
		if got, err := kv.Range(ctx, read); err != nil || got.Count != 1 {
			t.Errorf("range: %v, %v", got, err)
		}
		stream, err := kv.RangeStream(ctx, read)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := stream.Recv(); err != nil || len(got.RangeResponse.Kvs) != 1 {
			t.Errorf("range stream: %v, %v", got, err)
		}
		got, err := kv.Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{withEmptyEnd(&pb.Compare{Key: a, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: a}})},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: read}}},
		})
		if err != nil || !got.Succeeded || got.Responses[0].GetResponseRange().Count != 1 {
			t.Errorf("transaction: %v, %v", got, err)
		}
		if got, err := kv.DeleteRange(ctx, withEmptyEnd(&pb.DeleteRangeRequest{Key: a})); err != nil || got.Deleted != 1 {
			t.Errorf("deletion: %v, %v", got, err)
		}
		watch, err := pb.NewWatchClient(conn).Watch(ctx)
		if err == nil {
			create := withEmptyEnd(&pb.WatchCreateRequest{Key: a, StartRevision: 1})
			err = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		}
		var history *pb.WatchResponse
		for err == nil && len(history.GetEvents()) == 0 {
			history, err = watch.Recv()
		}
		if err != nil || len(history.Events) != 2 {
			t.Errorf("watch: %v, %v; want the put and the deletion of a", history, err)
		}
	})
}
