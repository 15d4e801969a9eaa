package apply

import (
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// clientCommands contains at least one command of each kind that clients send. In this order, none of them is refused.
var clientCommands = []string{
	`put:{key:"a" value:"1"}`,
	`range:{key:"a"}`,
	`delete_range:{key:"a"}`,
	`delete_range:{key:"a"}`,
	`txn:{success:{request_put:{key:"b"}} success:{request_put:{key:"c"}}}`,
	`txn:{success:{request_range:{key:"b"}}}`,
	`lease_grant:{ID:7 TTL:60}`,
	`put:{key:"leased" lease:7}`,
	`lease_checkpoint:{checkpoints:{ID:7 remaining_TTL:5}}`,
	`lease_revoke:{ID:7}`,
	`lease_grant:{ID:8 TTL:60}`,
	`lease_revoke:{ID:8}`,
	`compaction:{revision:3}`,
	`alarm:{action:GET}`,
	`alarm:{action:DEACTIVATE memberID:1 alarm:NOSPACE}`,
	`downgrade_info_set:{}`,
	`auth_role_add:{name:"root"}`,
	`auth_user_add:{name:"root" options:{no_password:true}}`,
	`auth_user_grant_role:{user:"root" role:"root"}`,
	`auth_role_add:{name:"r"}`,
	`auth_role_grant_permission:{name:"r" perm:{key:"a"}}`,
	`auth_role_get:{role:"r"}`,
	`auth_role_list:{}`,
	`auth_role_revoke_permission:{role:"r" key:"a"}`,
	`auth_user_add:{name:"u" hashedPassword:"aGFzaA=="}`,
	`auth_user_grant_role:{user:"u" role:"r"}`,
	`auth_user_get:{name:"u"}`,
	`auth_user_list:{}`,
	`auth_user_change_password:{name:"u" hashedPassword:"aGFzaA=="}`,
	`auth_user_revoke_role:{name:"u" role:"r"}`,
	`auth_enable:{}`,
	`auth_status:{}`,
	`authenticate:{name:"u" simple_token:"abcdefghijklmnop"}`,
	`auth_disable:{}`,
	`auth_user_delete:{name:"u"}`,
	`auth_role_delete:{role:"r"}`,
}

// serverCommands lists the commands whose results are not sent to clients.
var serverCommands = []protoreflect.Name{
	"header", "ID", "batch", "cluster_version_set", "cluster_member_attr_set", "downgrade_version_test", "retention_sample",
	"maintenance", "online_restore",
}

// The header of every response must contain the revision at which its command was applied, even if later commands are in
// the same entry. If a new kind of command is missing from the lists above, this test fails.
func TestAnswersNameTheirRevision(t *testing.T) {
	m := newMachine(t, filepath.Join(t.TempDir(), "db"))
	tried := map[protoreflect.Name]bool{}
	for _, name := range serverCommands {
		tried[name] = true
	}
	for _, text := range clientCommands {
		command := &pb.InternalRaftRequest{}
		if err := prototext.Unmarshal([]byte(text), command); err != nil {
			t.Fatal(err)
		}
		command.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			tried[field.Name()] = true
			return true
		})
		_, revision := m.Auth.Status()
		header := &pb.RequestHeader{Username: "root", AuthRevision: revision}
		command.Header = header
		write := &pb.InternalRaftRequest{Header: header, Put: &pb.PutRequest{Key: []byte("another")}}
		before := m.Store.Revision()
		results := m.apply(write, command, write)
		if results[0].Err != nil || results[1].Err != nil {
			t.Fatalf("%s: %v, %v", text, results[0].Err, results[1].Err)
		}
		want := m.Store.Revision()
		if results[2].Err == nil {
			want-- // do not count the revision of the write that follows the command
		}
		if got := results[1].Value.(answer).GetHeader().GetRevision(); got != want || want <= before {
			t.Errorf("%s: the header has revision %d, but the command was applied at revision %d", text, got, want)
		}
	}
	fields := (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if name := fields.Get(i).Name(); !tried[name] {
			t.Errorf("the test has no command %s", name)
		}
	}
}
