package rpc

import (
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// Each command was applied at revision 7, and the store is at revision 99 when the response is sent. The header must
// contain revision 7, and the other fields must be set.
func TestAnswersKeepTheirRevision(t *testing.T) {
	h, users, p := startGuarded(t, Options{})
	h.fake.rev = 99
	header := func() *pb.ResponseHeader { return &pb.ResponseHeader{Revision: 7} }
	put := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}}
	token := apply.Authenticated{
		AuthenticateResponse: &pb.AuthenticateResponse{Header: header()}, Identity: auth.Identity{Revision: users.revision()},
	}
	for _, call := range []struct {
		method  string
		request proto.Message
		applied any
	}{
		{"KV/Put", &pb.PutRequest{Key: []byte("a")}, &pb.PutResponse{Header: header()}},
		{"KV/DeleteRange", &pb.DeleteRangeRequest{Key: []byte("a")}, &pb.DeleteRangeResponse{Header: header()}},
		{"KV/Txn", &pb.TxnRequest{Success: put}, &pb.TxnResponse{Header: header()}},
		{"KV/Compact", &pb.CompactionRequest{}, fakeCompaction{CompactionResponse: &pb.CompactionResponse{Header: header()}}},
		{"Lease/LeaseGrant", &pb.LeaseGrantRequest{}, &pb.LeaseGrantResponse{Header: header()}},
		{"Lease/LeaseRevoke", &pb.LeaseRevokeRequest{}, &pb.LeaseRevokeResponse{Header: header()}},
		{"Maintenance/Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, &pb.AlarmResponse{Header: header()}},
		{"Maintenance/Downgrade", &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}, &pb.DowngradeResponse{Header: header()}},
		{"Auth/Authenticate", &pb.AuthenticateRequest{Password: "right"}, token},
		{"Auth/AuthEnable", &pb.AuthEnableRequest{}, &pb.AuthEnableResponse{Header: header()}},
		{"Auth/AuthDisable", &pb.AuthDisableRequest{}, &pb.AuthDisableResponse{Header: header()}},
		{"Auth/AuthStatus", &pb.AuthStatusRequest{}, &pb.AuthStatusResponse{Header: header()}},
		{"Auth/UserAdd", &pb.AuthUserAddRequest{}, &pb.AuthUserAddResponse{Header: header()}},
		{"Auth/UserGet", &pb.AuthUserGetRequest{}, &pb.AuthUserGetResponse{Header: header()}},
		{"Auth/UserList", &pb.AuthUserListRequest{}, &pb.AuthUserListResponse{Header: header()}},
		{"Auth/UserDelete", &pb.AuthUserDeleteRequest{}, &pb.AuthUserDeleteResponse{Header: header()}},
		{"Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{}, &pb.AuthUserChangePasswordResponse{Header: header()}},
		{"Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{}, &pb.AuthUserGrantRoleResponse{Header: header()}},
		{"Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{}, &pb.AuthUserRevokeRoleResponse{Header: header()}},
		{"Auth/RoleAdd", &pb.AuthRoleAddRequest{}, &pb.AuthRoleAddResponse{Header: header()}},
		{"Auth/RoleGet", &pb.AuthRoleGetRequest{}, &pb.AuthRoleGetResponse{Header: header()}},
		{"Auth/RoleList", &pb.AuthRoleListRequest{}, &pb.AuthRoleListResponse{Header: header()}},
		{"Auth/RoleDelete", &pb.AuthRoleDeleteRequest{}, &pb.AuthRoleDeleteResponse{Header: header()}},
		{"Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{}, &pb.AuthRoleGrantPermissionResponse{Header: header()}},
		{"Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{}, &pb.AuthRoleRevokePermissionResponse{Header: header()}},
	} {
		p.answer = func(*pb.InternalRaftRequest) (any, error) { return call.applied, nil }
		var got pb.CompactionResponse // the header is field 1 of every response, and the only field here
		if err := h.conn.Invoke(h.as("root"), "/etcdserverpb."+call.method, call.request, &got); err != nil {
			t.Errorf("%s: %v", call.method, err)
			continue
		}
		wantEqual(t, call.method, got.Header, &pb.ResponseHeader{ClusterId: 1, MemberId: 2, Revision: 7, RaftTerm: 3})
	}
}
