package limits

import (
	"fmt"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// FullError and RateError have the gRPC code ResourceExhausted, like etcd's error for a full
// database. etcd's Go client returns such errors to its caller and does not retry.

// FullError is returned for a request that would exceed the limit of bytes or keys of a prefix.
// Of the fields Bytes and Keys, only the one whose limit would be exceeded is set.
type FullError struct {
	Limit       *schedulepb.Limit
	Bytes, Keys int64 // currently stored
	ofKeys      bool  // the limit of keys would be exceeded
}

func (e *FullError) Error() string {
	taken := fmt.Sprintf("%s of %s", humanize.IBytes(uint64(e.Bytes)), humanize.IBytes(uint64(e.Limit.Bytes)))
	if e.ofKeys || e.Keys > 0 {
		taken = fmt.Sprintf("%s of %s keys", humanize.Comma(e.Keys), humanize.Comma(e.Limit.Keys))
	}
	return fmt.Sprintf("%s is full: it has %s; delete keys, or raise the limit with %s",
		Name(e.Limit), taken, cmdline.Ctl("limit set"))
}

func (e *FullError) GRPCStatus() *status.Status {
	return status.New(codes.ResourceExhausted, e.Error())
}

// RateError is returned for a request that could not be admitted in time without exceeding a rate.
type RateError struct {
	Limit *schedulepb.Limit
	Read  bool
	// Crowded is set if the request was refused because too many requests were already waiting. If
	// it is not set, the request would have had to wait past its deadline.
	Crowded bool
}

func (e *RateError) Error() string {
	bound, reason := count(e.Limit.Writes, "write"), "this request would have to wait past its deadline"
	if e.Read {
		bound = count(e.Limit.Reads, "read")
	}
	if e.Crowded {
		reason = "too many requests are already waiting"
	}
	return fmt.Sprintf("%s is limited to %s per second, and %s; send fewer requests, or raise the limit with %s",
		Name(e.Limit), bound, reason, cmdline.Ctl("limit set"))
}

func (e *RateError) GRPCStatus() *status.Status {
	return status.New(codes.ResourceExhausted, e.Error())
}
