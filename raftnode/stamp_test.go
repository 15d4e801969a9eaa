package raftnode

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestStampIsInvisibleToDecoders(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	forged := Stamped(nil, now)
	for _, header := range []*pb.RequestHeader{{ID: 9, Username: "root"}, {ID: 9, Username: string(forged)}, nil} {
		put, err := (&pb.InternalRaftRequest{Header: header, Put: &pb.PutRequest{Value: forged}}).MarshalVT()
		if err != nil {
			t.Fatal(err)
		}
		for _, data := range [][]byte{put, encodeGroup([]*proposal{{data: put}, {data: put}}, 0)} {
			if rest, second := cutStamp(data); second != 0 || len(rest) != len(data) {
				t.Errorf("the end of %x was taken for a stamp", data)
			}
			e := &raftpb.Entry{Data: Stamped(data, now)}
			if rest, second := cutStamp(e.Data); second != now.Unix() || !slices.Equal(rest, data) {
				t.Errorf("%x has the stamp %d and the data %x", e.Data, second, rest)
			}
			commands, err := Commands(e)
			if err != nil || commands[0].Header.GetID() != header.GetID() || IsPlain(e) != isPlain(data) {
				t.Errorf("%x has the commands %v; %v", e.Data, commands, err)
			}
			if err := Replayable(e, false); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestLeaderStampsTheFirstCommandOfEachSecond(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(*Config) {})
		leader, follower := c.leader(), c.follower()
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		first, second := leader.node.Extent().Last+1, time.Now().Unix()
		follower.mustPut("a")
		leader.mustPut("b")
		time.Sleep(2 * time.Second)
		leader.mustPut("c")
		follower.mustPut("d")
		c.converge("a", "b", "c", "d")
		var stamps []int64
		err := follower.node.ReadLog(first, func(entries []*raftpb.Entry) error {
			for _, e := range entries {
				_, stamp := cutStamp(e.GetData())
				stamps = append(stamps, stamp)
			}
			return nil
		})
		if want := []int64{second, 0, second + 2, 0}; err != nil || !slices.Equal(stamps, want) {
			t.Errorf("the stamps are %v, want %v; %v", stamps, want, err)
		}
	})
}
