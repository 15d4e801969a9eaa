package rpc_test

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A put follows each command in the log, and is usually applied before the response to the command is sent. The header
// must contain the revision at which the command was applied, and the other fields must be set.
func TestAnswersKeepTheirRevision(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		h.addUsers()
		a := []byte("a")
		readA := &authpb.Permission{Key: a}
		ctx := h.ctx
		for _, call := range []struct {
			method    string
			request   proto.Message
			revisions int64 // that the command creates
		}{
			{"KV/Put", &pb.PutRequest{Key: a}, 1},
			{"KV/DeleteRange", &pb.DeleteRangeRequest{Key: a}, 1},
			{"KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{rpc.PutOp(&pb.PutRequest{Key: a})}}, 1},
			{"KV/Compact", &pb.CompactionRequest{Revision: 2}, 0},
			{"Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: 5, TTL: 60}, 0},
			{"Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: 5}, 0},
			{"Maintenance/Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, 0},
			{"Maintenance/Downgrade", &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}, 0},
			{"Auth/AuthStatus", &pb.AuthStatusRequest{}, 0},
			{"Auth/UserAdd", &pb.AuthUserAddRequest{Name: "u", Password: "p"}, 0},
			{"Auth/UserGet", &pb.AuthUserGetRequest{Name: "u"}, 0},
			{"Auth/UserList", &pb.AuthUserListRequest{}, 0},
			{"Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: "u", Password: "q"}, 0},
			{"Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: "r"}, 0},
			{"Auth/RoleGet", &pb.AuthRoleGetRequest{Role: "r"}, 0},
			{"Auth/RoleList", &pb.AuthRoleListRequest{}, 0},
			{"Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: readA}, 0},
			{"Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: a}, 0},
			{"Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}, 0},
			{"Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: "u", Role: "r"}, 0},
			{"Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: "r"}, 0},
			{"Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: "u"}, 0},
			{"Auth/AuthEnable", &pb.AuthEnableRequest{}, 0},
			{"Auth/Authenticate", &pb.AuthenticateRequest{Name: "ann", Password: "right"}, 0},
			{"Auth/AuthDisable", &pb.AuthDisableRequest{}, 0},
		} {
			want := h.revision() + call.revisions
			var got pb.CompactionResponse // the header is field 1 of every response, and the only field here
			errs := h.inOrder(
				func() error { return h.conn.Invoke(ctx, "/etcdserverpb."+call.method, call.request, &got) },
				func() error { return errOf(pb.NewKVClient(h.conn).Put(ctx, &pb.PutRequest{Key: []byte("later")})) },
			)
			if call.method == "Auth/AuthEnable" {
				ctx = h.as("root")
				errs = errs[:1] // the put had no token
			}
			if errors.Join(errs...) != nil || got.Header.GetRevision() != want || !h.isComplete(got.Header) {
				t.Errorf("%s: header %v, want revision %d; errors %v", call.method, got.Header, want, errs)
			}
		}
	})
}
