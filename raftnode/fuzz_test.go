package raftnode

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// FuzzDecodeCommands checks that decoding an entry returns either an error or commands that can be encoded again.
func FuzzDecodeCommands(f *testing.F) {
	batch := &pb.InternalRaftRequest{Batch: []*pb.InternalRaftRequest{
		{Header: &pb.RequestHeader{ID: 1}, Put: &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}},
		{Header: &pb.RequestHeader{ID: 2}, Compaction: &pb.CompactionRequest{Revision: 3}},
	}}
	put := batch.Batch[0]
	deletion := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 3}, DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k")}}
	writes := []*pb.InternalRaftRequest{put, deletion}
	for _, req := range append(batch.Batch, batch, &pb.InternalRaftRequest{Batch: writes}, &pb.InternalRaftRequest{ID: 4, Put: put.Put},
		&pb.InternalRaftRequest{Header: put.Header, Put: put.Put, Batch: writes},
		&pb.InternalRaftRequest{Batch: writes, RetentionSample: &pb.RetentionSampleRequest{}}) {
		data, err := req.MarshalVT()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte("\x08\x01\x12\x03PUT\x1a\x08/0/membe"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		commands, err := decodeCommands(data, nil)
		shared, sharedErr := decodeForApply(data, nil)
		equal := func(a, b *pb.InternalRaftRequest) bool { return proto.Equal(a, b) }
		if (err == nil) != (sharedErr == nil) || !slices.EqualFunc(commands, shared, equal) {
			t.Fatalf("the two decoders return %v, %v and %v, %v", commands, err, shared, sharedErr)
		}
		// A command keeps its fields with a wrong wire type, which only the lenient decoder accepts.
		isWellFormed := (&pb.InternalRaftRequest{}).UnmarshalVT(data) == nil || !unmarshalLeniently(data, &pb.InternalRaftRequest{})
		for _, c := range commands {
			if c == nil {
				t.Fatal("decoded a nil command")
			}
			again, err := c.MarshalVT()
			if err != nil {
				t.Fatal(err)
			}
			if isWellFormed {
				err = (&pb.InternalRaftRequest{}).UnmarshalVT(again)
			} else {
				_, err = decodeCommands(again, nil)
			}
			if err != nil {
				t.Errorf("the encoded command cannot be decoded: %v", err)
			}
		}
	})
}
