package contract

import (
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
	if text := RequestText(&pb.RangeRequest{Key: make([]byte, 1<<20)}); len(text) > maxText+len("…") {
		t.Errorf("the text has %d bytes", len(text))
	}
}
