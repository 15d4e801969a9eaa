// Package requestlog writes the log lines about slow and failed requests. Messages, fields and the notation of requests
// are those of etcd, because operators' scripts search for them:
//
//	"msg":"apply request took too long","took":"0.7s","prefix":"read-only range ",
//	"request":"key:\"/events/\" range_end:\"/events0\"","response":"range_response_count:30000 size:15750000"
//
// A line names the keys of a request. It never contains values, passwords or tokens.
package requestlog

import (
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Slow logs requests that took longer than Limit.
type Slow struct {
	Logger *zap.Logger
	Limit  time.Duration // 0 or less disables the log
	Count  func()        // called for each line; may be nil
}

// Exceeds reports whether a request is slow. Only then may the other methods be called.
func (s Slow) Exceeds(took time.Duration) bool { return s.Limit > 0 && took > s.Limit }

// Command logs a command that took long to apply.
func (s Slow) Command(took time.Duration, r *pb.InternalRaftRequest, response any, err error) {
	s.log(took, "", commandText(r), sizeText(response, err), err)
}

// Range logs a slow range, whose response has the given number of pairs and size.
func (s Slow) Range(took time.Duration, r *pb.RangeRequest, pairs, bytes int, err error) {
	response := ""
	if err == nil {
		response = fmt.Sprintf("range_response_count:%d size:%d", pairs, bytes)
	}
	s.log(took, "read-only range ", Text(r), response, err)
}

// ReadTxn logs a slow transaction that has only ranges.
func (s Slow) ReadTxn(took time.Duration, r *pb.TxnRequest, resp *pb.TxnResponse, err error) {
	response := ""
	if err == nil {
		var counts strings.Builder
		writeList(&counts, resp.Responses, func(b *strings.Builder, op *pb.ResponseOp) {
			fmt.Fprint(b, "range_response_count:", len(op.GetResponseRange().GetKvs()))
		})
		response = fmt.Sprintf("responses:<%s> size:%d", cut(counts.String()), resp.SizeVT())
	}
	s.log(took, "read-only txn ", Text(r), response, err)
}

func (s Slow) log(took time.Duration, prefix, request, response string, err error) {
	if s.Count != nil {
		s.Count()
	}
	s.Logger.Warn("apply request took too long", zap.Duration("took", took), zap.Duration("expected-duration", s.Limit),
		zap.String("prefix", prefix), zap.String("request", request), zap.String("response", response), zap.Error(err))
}

// Failed logs a command that was refused when it was applied, or that would have been.
func Failed(logger *zap.Logger, took time.Duration, r *pb.InternalRaftRequest, err error) {
	logger.Warn("failed to apply request", zap.Duration("took", took), zap.String("request", commandText(r)),
		zap.String("response", ""), zap.Error(err))
}

func sizeText(response any, err error) string {
	if message, ok := response.(proto.Message); ok && err == nil {
		return fmt.Sprint("size:", proto.Size(message))
	}
	return ""
}
