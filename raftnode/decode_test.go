package raftnode

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// v2Entry returns a request to the v2 store as encoded by etcd 3.5.
func v2Entry(method, path, value string) []byte {
	b := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 77)
	for i, s := range []string{method, path, value} {
		b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+2), protowire.BytesType), s)
	}
	return protowire.AppendVarint(protowire.AppendTag(b, 5, protowire.VarintType), 0)
}

func TestDecodeCommands(t *testing.T) {
	encode := func(r *pb.InternalRaftRequest) []byte {
		b, err := r.MarshalVT()
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	one, two := put("one"), put("two")
	one.Header, two.Header = &pb.RequestHeader{ID: 1}, &pb.RequestHeader{ID: 2}
	group := []*proposal{{data: encode(one)}, {data: encode(two)}}
	attributes := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 77}, ClusterMemberAttrSet: &pb.ClusterMemberAttrSetRequest{
		Member_ID: 0xabc, MemberAttributes: &pb.Attributes{Name: "n", ClientUrls: []string{"http://c"}},
	}}
	version := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 77}, ClusterVersionSet: &pb.ClusterVersionSetRequest{Ver: "3.5.0"}}
	for _, test := range []struct {
		name string
		data []byte
		want []*pb.InternalRaftRequest
		bad  bool
	}{
		{name: "empty entry of a new leader"},
		{name: "one", data: encode(one), want: []*pb.InternalRaftRequest{one}},
		{name: "group of one", data: encodeGroup(group[:1], 0), want: []*pb.InternalRaftRequest{one}},
		{name: "group", data: encodeGroup(group, 100), want: []*pb.InternalRaftRequest{one, two}},
		{name: "group encoded by protobuf", data: encode(&pb.InternalRaftRequest{Batch: []*pb.InternalRaftRequest{one, two}}),
			want: []*pb.InternalRaftRequest{one, two}},
		{name: "attributes of etcd 3.5", data: v2Entry("PUT", "/0/members/abc/attributes", `{"name":"n","clientURLs":["http://c"]}`),
			want: []*pb.InternalRaftRequest{attributes}},
		{name: "version of etcd 3.4", data: v2Entry("PUT", "/0/version", "3.5.0"), want: []*pb.InternalRaftRequest{version}},
		{name: "other v2 request", data: v2Entry("SYNC", "/", ""), want: nil},
		{name: "clock tick of the v2 store", data: v2Entry("SYNC", "", ""), want: nil},
		{name: "invalid data", data: []byte{0xff, 0xff, 0xff}, bad: true},
	} {
		got, err := decodeCommands(test.data, nil)
		if (err != nil) != test.bad || len(got) != len(test.want) {
			t.Errorf("%s: decoded %v, error %v", test.name, got, err)
			continue
		}
		for i := range got {
			if !proto.Equal(got[i], test.want[i]) {
				t.Errorf("%s: got %v, want %v", test.name, got[i], test.want[i])
			}
		}
	}
}

// A client can bring a field with the wrong wire type into the log through a member that runs etcd, which treats it as an unknown field.
func TestDecodeWrongWireType(t *testing.T) {
	alarm := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), 7)                 // memberID
	alarm = protowire.AppendBytes(protowire.AppendTag(alarm, 1, protowire.BytesType), []byte("\xff\xfe")) // action, which should be a number
	header := encodeMessage(t, &pb.RequestHeader{ID: 5})
	entry := protowire.AppendBytes(protowire.AppendTag(nil, headerField, protowire.BytesType), header)
	entry = protowire.AppendBytes(protowire.AppendTag(entry, 10, protowire.BytesType), alarm)
	got, err := decodeCommands(entry, nil)
	if err != nil || len(got) != 1 || got[0].Header.GetID() != 5 || got[0].Alarm.GetMemberID() != 7 || got[0].Alarm.Action != pb.AlarmRequest_GET {
		t.Errorf("got %v, %v", got, err)
	}
}

func encodeMessage(t *testing.T, m proto.Message) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The state keeps the names in other commands than writes, and would keep their whole entry with them.
func TestOnlyWritesPointIntoTheEntry(t *testing.T) {
	addUser := &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice"}}
	write := put("a")
	write.Header, addUser.Header = &pb.RequestHeader{ID: 1}, &pb.RequestHeader{ID: 2}
	for _, test := range []struct {
		entry  *pb.InternalRaftRequest
		shares bool
	}{
		{write, true},
		{&pb.InternalRaftRequest{Batch: []*pb.InternalRaftRequest{write, write}}, true},
		{addUser, false},
		{&pb.InternalRaftRequest{Batch: []*pb.InternalRaftRequest{write, addUser}}, false},
	} {
		data := encodeMessage(t, test.entry)
		commands, err := decodeForApply(data, nil)
		if err != nil {
			t.Fatal(err)
		}
		last := commands[len(commands)-1]
		before := encodeMessage(t, last)
		clear(data)
		if shares := !bytes.Equal(before, encodeMessage(t, last)); shares != test.shares {
			t.Errorf("%v: shares memory with the entry: %v", test.entry, shares)
		}
	}
}
