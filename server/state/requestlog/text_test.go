package requestlog

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

func TestNoSecrets(t *testing.T) {
	const secret = "swordfish"
	put := &pb.PutRequest{Key: []byte("name"), Value: []byte(secret)}
	txn := &pb.TxnRequest{
		// The target need not fit the field that a client has set.
		Compare: []*pb.Compare{{Target: pb.Compare_MOD, TargetUnion: &pb.Compare_Value{Value: []byte(secret)}}},
		Failure: []*pb.RequestOp{{}, {Request: &pb.RequestOp_RequestPut{RequestPut: put}}},
	}
	for _, r := range []*pb.InternalRaftRequest{
		{Put: put},
		{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}},
		{Authenticate: &pb.InternalAuthenticateRequest{Name: "name", Password: secret, SimpleToken: secret}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "name", Password: secret, HashedPassword: secret}},
		{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "name", HashedPassword: secret}},
	} {
		if text := commandText(r); strings.Contains(text, secret) || !strings.Contains(text, "name") {
			t.Errorf("the text is %s", text)
		}
	}
}

func TestLongKeysAreCut(t *testing.T) {
	if text := Text(&pb.RangeRequest{Key: make([]byte, 1<<20)}); len(text) > maxText+len("…") {
		t.Errorf("the text has %d bytes", len(text))
	}
}

// The applier waits for the text of a refused command. Allocated memory stands for the time that this takes.
func TestLargeCommandsAreCheap(t *testing.T) {
	key := make([]byte, 1<<20)
	put := func(key []byte) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}}
	}
	deep := &pb.TxnRequest{Success: put(key)}
	for range 100 {
		deep = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: deep}}}}
	}
	for name, r := range map[string]*pb.InternalRaftRequest{
		"deep":    {Txn: deep},
		"wide":    {Txn: &pb.TxnRequest{Failure: slices.Repeat(put(key[:10]), 50_000)}},
		"compare": {Txn: &pb.TxnRequest{Compare: []*pb.Compare{{Key: key}}}},
		"delete":  {DeleteRange: &pb.DeleteRangeRequest{RangeEnd: key}},
		"role":    {AuthRoleAdd: &pb.AuthRoleAddRequest{Name: string(key)}},
		"user":    {AuthUserAdd: &pb.AuthUserAddRequest{Name: string(key)}},
	} {
		commandText(r) // the first use of a message type builds its tables
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		text := commandText(r)
		runtime.ReadMemStats(&after)
		if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 512<<10 || !strings.HasSuffix(text, "…") {
			t.Errorf("%s: a text of %d bytes has allocated %d bytes", name, len(text), bytes)
		}
	}
}
