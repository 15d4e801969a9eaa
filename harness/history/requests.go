package history

import (
	"fmt"
	"strings"

	grpcstatus "google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// The timeline shows at most this much of a value, and this many elements of a list.
const shownValueBytes, shownElements = 40, 3

func valueText(value []byte) string {
	return inspect.Text(value, int64(len(value)), shownValueBytes)
}

// PairText describes a key and its value.
func PairText(key, value []byte) string { return inspect.KeyText(key) + "=" + valueText(value) }

// listText describes the first elements of a list.
func listText[T any](list []T, text func(T) string) string {
	var texts []string
	for _, element := range list[:min(len(list), shownElements)] {
		texts = append(texts, text(element))
	}
	if more := len(list) - shownElements; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more", more))
	}
	if len(texts) == 0 {
		return "nothing"
	}
	return strings.Join(texts, ", ")
}

// RequestText describes a request. It returns "" for those that only the name of their method may describe, such as
// requests with passwords.
func RequestText(request any) string {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return "get " + inspect.RangeText(r.Key, r.RangeEnd)
	case *pb.PutRequest:
		if r.Lease != 0 {
			return fmt.Sprintf("put %s with lease %x", PairText(r.Key, r.Value), r.Lease)
		}
		return "put " + PairText(r.Key, r.Value)
	case *pb.DeleteRangeRequest:
		return "delete " + inspect.RangeText(r.Key, r.RangeEnd)
	case *pb.TxnRequest:
		operations := listText(r.Success, func(op *pb.RequestOp) string { return RequestText(Operation(op)) })
		if len(r.Compare) == 0 {
			return "txn " + operations
		}
		return "if " + listText(r.Compare, compareText) + ": " + operations
	case *pb.CompactionRequest:
		return fmt.Sprint("compact at revision ", r.Revision)
	case *pb.DefragmentRequest:
		return "defragment"
	case *pb.SnapshotRequest:
		return "get a snapshot of"
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_GET {
			return "list the alarms"
		}
		return fmt.Sprintf("%s alarm %v", map[bool]string{true: "raise", false: "lower"}[r.Action == pb.AlarmRequest_ACTIVATE], r.Alarm)
	case *pb.LeaseGrantRequest:
		return fmt.Sprintf("grant a lease of %d s", r.TTL)
	case *pb.LeaseRevokeRequest:
		return fmt.Sprintf("revoke lease %x", r.ID)
	case *pb.WatchCreateRequest:
		if r.StartRevision != 0 {
			return fmt.Sprintf("watch %s from revision %d", inspect.RangeText(r.Key, r.RangeEnd), r.StartRevision)
		}
		return "watch " + inspect.RangeText(r.Key, r.RangeEnd)
	case *v3lockpb.LockRequest:
		return fmt.Sprintf("lock %s with lease %x", inspect.KeyText(r.Name), r.Lease)
	case *v3lockpb.UnlockRequest:
		return "unlock " + inspect.KeyText(r.Key)
	case *v3electionpb.CampaignRequest:
		return fmt.Sprintf("campaign for %s with lease %x", PairText(r.Name, r.Value), r.Lease)
	}
	return ""
}

// Operation returns the request in an operation of a transaction.
func Operation(op *pb.RequestOp) any {
	switch r := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		return r.RequestRange
	case *pb.RequestOp_RequestPut:
		return r.RequestPut
	case *pb.RequestOp_RequestDeleteRange:
		return r.RequestDeleteRange
	case *pb.RequestOp_RequestTxn:
		return r.RequestTxn
	}
	return nil
}

var comparisons = map[pb.Compare_CompareResult]string{pb.Compare_EQUAL: "=", pb.Compare_GREATER: ">", pb.Compare_LESS: "<", pb.Compare_NOT_EQUAL: "!="}

func compareText(c *pb.Compare) string {
	with := fmt.Sprint(c.GetVersion() + c.GetCreateRevision() + c.GetModRevision()) // at most one of them is set
	switch c.Target {
	case pb.Compare_VALUE:
		with = valueText(c.GetValue())
	case pb.Compare_LEASE:
		with = fmt.Sprintf("%x", c.GetLease())
	}
	return fmt.Sprintf("%s(%s) %s %s", strings.ToLower(c.Target.String()), inspect.RangeText(c.Key, c.RangeEnd), comparisons[c.Result], with)
}

// AnswerText describes the outcome of a request.
func AnswerText(response any, err error) string {
	if err != nil {
		return "error: " + grpcstatus.Convert(err).Message()
	}
	switch r := response.(type) {
	case *pb.RangeResponse:
		if len(r.Kvs) == 0 && r.Count > 0 {
			return fmt.Sprint("count ", r.Count)
		}
		return listText(r.Kvs, func(pair *mvccpb.KeyValue) string { return PairText(pair.Key, pair.Value) })
	case *pb.PutResponse:
		return fmt.Sprint("revision ", r.GetHeader().GetRevision())
	case *pb.DeleteRangeResponse:
		return fmt.Sprint(r.Deleted, " deleted")
	case *pb.TxnResponse:
		if !r.Succeeded {
			return "the condition is false"
		}
		return fmt.Sprint("revision ", r.GetHeader().GetRevision())
	case *pb.LeaseGrantResponse:
		return fmt.Sprintf("lease %x", r.ID)
	}
	return "ok"
}
