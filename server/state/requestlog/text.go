package requestlog

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// maxText limits the text of a request, because its keys may have megabytes. The applier writes such texts, so the
// work must end at this limit, too: see clip and writeList.
const maxText = 4 << 10

// Text returns the text of a range, a put, a delete or a transaction, with the sizes of values instead of the values.
// It returns "" for all other requests.
func Text(request any) string {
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
		text = fmt.Sprintf("authenticate:<name:%s>", cut(r.Authenticate.Name))
	case r.AuthUserAdd != nil:
		text = fmt.Sprintf("auth_user_add:<name:%s>", cut(r.AuthUserAdd.Name))
	case r.AuthUserChangePassword != nil:
		text = fmt.Sprintf("auth_user_change_password:<name:%s>", cut(r.AuthUserChangePassword.Name))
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
	var b strings.Builder
	writeTxn(&b, r)
	return b.String()
}

func writeTxn(b *strings.Builder, r *pb.TxnRequest) {
	b.WriteString("compare:<")
	writeList(b, r.Compare, func(b *strings.Builder, c *pb.Compare) { b.WriteString(compareText(c)) })
	b.WriteString("> success:<")
	writeList(b, r.Success, writeOperation)
	b.WriteString("> failure:<")
	writeList(b, r.Failure, writeOperation)
	b.WriteString(">")
}

func writeOperation(b *strings.Builder, op *pb.RequestOp) {
	switch r := op.GetRequest().(type) {
	case *pb.RequestOp_RequestPut:
		fmt.Fprintf(b, "request_put:<%s>", putText(r.RequestPut))
	case *pb.RequestOp_RequestTxn:
		b.WriteString("request_txn:<")
		writeTxn(b, r.RequestTxn)
		b.WriteString(">")
	default:
		b.WriteString(fields(op))
	}
}

// writeList writes items with spaces between them, until b exceeds maxText.
func writeList[T any](b *strings.Builder, items []T, write func(*strings.Builder, T)) {
	for i, item := range items {
		if b.Len() > maxText {
			return
		}
		if i > 0 {
			b.WriteString(" ")
		}
		write(b, item)
	}
}

// fields returns the fields of a message in protobuf's text format, on one line.
func fields(message proto.Message) string {
	// Marshal fails only for invalid UTF-8 in a string, which is then left out.
	text, _ := prototext.Marshal(clip(message.ProtoReflect()).Interface())
	return string(text)
}

// clip returns a copy of a message whose keys and names end after maxText bytes.
func clip(message protoreflect.Message) protoreflect.Message {
	clipped := message.New()
	for field, value := range message.Range {
		switch v := value.Interface().(type) {
		case []byte:
			value = protoreflect.ValueOfBytes(v[:min(len(v), maxText)])
		case string:
			value = protoreflect.ValueOfString(cut(v))
		case protoreflect.Message:
			value = protoreflect.ValueOfMessage(clip(v))
		}
		clipped.Set(field, value)
	}
	return clipped
}

func cut(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}
