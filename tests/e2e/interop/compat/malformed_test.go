package compat

import (
	"bytes"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// sample returns a request for the call that is harmless if the server accepts it. keepWhole is true if the request
// must not be truncated, because the remaining part could be a valid request with a different effect.
func (g *generator) sample(c *call) (req proto.Message, keepWhole bool) {
	switch c.request.New().Interface().(type) {
	case *pb.PutRequest:
		return g.put(), false
	case *pb.RangeRequest:
		return g.ranged(), false
	case *pb.DeleteRangeRequest:
		return g.deleted(), false
	case *pb.TxnRequest:
		return g.txn(1), false
	case *pb.CompactionRequest:
		return &pb.CompactionRequest{Revision: 1}, true // generator.request explains why the revision must not be 0
	case *pb.LeaseGrantRequest:
		return &pb.LeaseGrantRequest{ID: 1000, TTL: 3600}, true // without an ID, the server would choose one, and the answers would differ
	case *pb.LeaseTimeToLiveRequest:
		return &pb.LeaseTimeToLiveRequest{ID: 1000, Keys: true}, false
	case *pb.AlarmRequest:
		return &pb.AlarmRequest{MemberID: 1}, false
	case *pb.MemberAddRequest: // the URL is invalid, so that no member is added
		return &pb.MemberAddRequest{PeerURLs: []string{"a"}, IsLearner: true}, true
	case *pb.MemberUpdateRequest:
		return &pb.MemberUpdateRequest{ID: 4711, PeerURLs: []string{"http://a"}}, false
	case *pb.DowngradeRequest:
		return &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "x"}, false
	case *pb.AuthUserAddRequest:
		return &pb.AuthUserAddRequest{Name: "u0", Password: "pw0"}, true // a truncated request could create a user with the hash of an empty password
	case *pb.AuthUserChangePasswordRequest:
		return &pb.AuthUserChangePasswordRequest{Name: "u0", Password: "pw0"}, true
	case *v3lockpb.LockRequest: // without a lease, the server would create one
		return &v3lockpb.LockRequest{Name: []byte("lock0"), Lease: missingLease}, true
	case *v3electionpb.CampaignRequest:
		return &v3electionpb.CampaignRequest{Name: []byte("election0"), Lease: missingLease}, true
	case *v3electionpb.LeaderRequest:
		return &v3electionpb.LeaderRequest{Name: []byte("none")}, true
	case *v3electionpb.ProclaimRequest:
		return &v3electionpb.ProclaimRequest{Value: []byte("x")}, true
	}
	return c.request.New().Interface(), true
}

// anyCall returns a random method that satisfies the condition. It never returns the method that enables
// authentication, because even an empty request to this method would take effect.
func (g *generator) anyCall(fits func(c *call) bool) *call {
	paths := slices.Sorted(maps.Keys(allCalls()))
	for {
		c := allCalls()[paths[g.IntN(len(paths))]]
		if c.name == "MoveLeader" && g.members > 1 { // the clusters may have different leaders
			continue
		}
		if c.name != "AuthEnable" && fits(c) {
			return c
		}
	}
}

// malformed returns a request that is truncated, has trailing bytes, or is sent to an unknown method.
func (g *generator) malformed() (method string, body []byte) {
	c := g.anyCall(func(c *call) bool { return c.name != "Watch" && c.name != "Observe" })
	req, keepWhole := g.sample(c)
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(req)
	if err != nil {
		panic(err)
	}
	body = slices.Clip(body)
	switch g.IntN(6) {
	case 0:
		if !keepWhole {
			return c.path, body[:g.IntN(len(body)+1)]
		}
		fallthrough
	case 1: // a field of length 5 that has only one byte
		return c.path, append(body, 0x0a, 5, 'x')
	case 2: // the start of a protobuf group that never ends
		return c.path, append(body, 0x0b)
	case 3: // a field of number 0
		return c.path, append(body, 0x02, 0)
	case 4: // bytes that are not UTF-8, which is an error in a text field but not in a key
		if !keepWhole {
			return c.path, append(body, 0x0a, 2, 0xff, 0xfe)
		}
		return c.path, append(body, 0xff)
	}
	return c.path + "s", body
}

// malformedJSON returns a body that is not valid JSON or not valid for its request, and the path to send it to.
func (g *generator) malformedJSON() (path string, body []byte) {
	c := g.anyCall(func(c *call) bool { return c.http != "" && !c.streams })
	req, _ := g.sample(c)
	body, err := protojson.Marshal(req)
	if err != nil {
		panic(err)
	}
	body = bytes.ReplaceAll(body, []byte(" "), nil) // protojson inserts spaces at random
	switch g.IntN(7) {
	case 0:
		return c.http, body[:len(body)-1]
	case 1:
		return c.http, []byte("[]")
	case 2:
		return c.http, []byte("\"key\"")
	case 3:
		return c.http, append(bytes.Repeat([]byte("{\"key\":"), 20_000), 'x')
	case 4: // wrong types for the fields that requests have
		return c.http, []byte(`{"key":7,"ID":"x","name":{},"leader":[],"revision":"1.5","TTL":true,"action":1.5,"header":3,"peerURLs":{},"targetID":-1,"role":1,"success":1,"password":[1]}`)
	case 5:
		return c.http + "s", body
	}
	return c.http, append(body, []byte("}{")...)
}
