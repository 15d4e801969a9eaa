package contract

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// maxText limits the text of a request, because its keys may have megabytes.
const maxText = 4 << 10

// RequestText returns the text of a range, a put, a delete or a transaction, with the sizes of values instead of the values.
// It returns "" for all other requests.
func RequestText(request any) string {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return cut(fields(r))
	case *pb.DeleteRangeRequest:
		return cut(fields(r))
	case *pb.PutRequest:
		return cut(putText(r))
	case *pb.TxnRequest:
		return cut(txnText(r))
	}
	return ""
}

// commandText returns the text of a command. It shows the contents only of commands that are known to have no secrets.
func commandText(r *pb.InternalRaftRequest) string {
	var text string
	switch {
	case r.Put != nil:
		text = fmt.Sprintf("put:<%s>", putText(r.Put))
	case r.Txn != nil:
		text = fmt.Sprintf("txn:<%s>", txnText(r.Txn))
	case r.LeaseGrant != nil:
		text = fmt.Sprintf("lease_grant:<ttl:%d-second id:%016x>", r.LeaseGrant.TTL, r.LeaseGrant.ID)
	case r.LeaseRevoke != nil:
		text = fmt.Sprintf("lease_revoke:<id:%016x>", r.LeaseRevoke.ID)
	case r.Authenticate != nil:
		text = fmt.Sprintf("authenticate:<name:%s>", r.Authenticate.Name)
	case r.AuthUserAdd != nil:
		text = fmt.Sprintf("auth_user_add:<name:%s>", r.AuthUserAdd.Name)
	case r.AuthUserChangePassword != nil:
		text = fmt.Sprintf("auth_user_change_password:<name:%s>", r.AuthUserChangePassword.Name)
	case r.Range != nil, r.DeleteRange != nil, r.Compaction != nil, r.Alarm != nil, r.LeaseCheckpoint != nil,
		r.AuthEnable != nil, r.AuthDisable != nil, r.AuthUserDelete != nil, r.AuthUserGrantRole != nil,
		r.AuthUserRevokeRole != nil, r.AuthRoleAdd != nil, r.AuthRoleDelete != nil, r.AuthRoleGrantPermission != nil,
		r.AuthRoleRevokePermission != nil:
		return cut(fields(r))
	default:
		text = nameOf(r) + ":<>"
	}
	return cut(fmt.Sprintf("header:<%s> %s", fields(r.Header), text))
}

// nameOf returns the name of the field that contains the command, such as auth_status.
func nameOf(r *pb.InternalRaftRequest) string {
	message := r.ProtoReflect()
	all := message.Descriptor().Fields()
	for i := range all.Len() {
		if field := all.Get(i); field.Message() != nil && field.Name() != "header" && message.Has(field) {
			return string(field.Name())
		}
	}
	return "unknown"
}

func putText(r *pb.PutRequest) string {
	options := &pb.PutRequest{Lease: r.Lease, PrevKv: r.PrevKv, IgnoreValue: r.IgnoreValue, IgnoreLease: r.IgnoreLease}
	return withoutValue(&pb.PutRequest{Key: r.Key}, r.Value, options)
}

func compareText(c *pb.Compare) string {
	value, ofValue := c.TargetUnion.(*pb.Compare_Value)
	if !ofValue {
		return fields(c)
	}
	before := &pb.Compare{Result: c.Result, Target: c.Target, Key: c.Key}
	return withoutValue(before, value.Value, &pb.Compare{RangeEnd: c.RangeEnd})
}

// withoutValue returns the fields before a value, its size, and the fields after it. A space follows each part.
func withoutValue(before proto.Message, value []byte, after proto.Message) string {
	text := fields(before) + " "
	if len(value) > 0 {
		text += fmt.Sprintf("value_size:%d ", len(value))
	}
	if rest := fields(after); rest != "" {
		text += rest + " "
	}
	return text
}

func txnText(r *pb.TxnRequest) string {
	return fmt.Sprintf("compare:<%s> success:<%s> failure:<%s>",
		list(r.Compare, compareText), list(r.Success, operationText), list(r.Failure, operationText))
}

func operationText(op *pb.RequestOp) string {
	switch r := op.GetRequest().(type) {
	case *pb.RequestOp_RequestPut:
		return fmt.Sprintf("request_put:<%s>", putText(r.RequestPut))
	case *pb.RequestOp_RequestTxn:
		return fmt.Sprintf("request_txn:<%s>", txnText(r.RequestTxn))
	}
	return fields(op)
}

// fields returns the fields of a message in protobuf's text format, on one line.
func fields(message proto.Message) string {
	text, _ := prototext.Marshal(message) // fails only for invalid UTF-8 in a string, which is then left out
	return string(text)
}

func cut(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}
