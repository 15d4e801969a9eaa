package apierror

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// textExceptions contains the error texts that etcd's client library does not declare, or declares with another code. The values are our
// codes.
var textExceptions = map[string]codes.Code{
	"etcdserver: re-configuration failed due to not enough started members": codes.Unknown,
	"etcdserver: too many requests":                                         codes.Unknown,
	"etcdserver: request timed out, leader transfer took too long":          codes.Unknown,
	"etcdserver: unknown method":                                            codes.Unknown,
	"etcdserver: state was replaced by a snapshot":                          codes.Unavailable,
	"etcdserver: defragmentation is already running":                        codes.FailedPrecondition,
	"etcdserver: not enough free disk space":                                codes.ResourceExhausted,
	"RangeStream does not support custom sort orders":                       codes.Unimplemented,
	TextPrefix + mvcc.ErrRevisionsUsedUp.Error():                            codes.ResourceExhausted,
	TextPrefix + auth.ErrNameTooLong.Error():                                codes.InvalidArgument,
	TextPrefix + membership.ErrLastVoter.Error():                            codes.FailedPrecondition,
	schedule.ErrBusy.Error():                                                codes.FailedPrecondition,
	schedule.ErrPaused.Error():                                              codes.FailedPrecondition,
	schedule.ErrNotOpen.Error():                                             codes.FailedPrecondition,
	schedule.ErrTooManyRuns.Error():                                         codes.FailedPrecondition,
	schedule.ErrTooManyLimits.Error():                                       codes.FailedPrecondition,
	TextPrefix + ErrDamaged.Error():                                         codes.Unavailable,
	TextPrefix + raftnode.ErrOvertaken.Error():                              codes.Unavailable,
	schedule.ErrNoLimit.Error():                                             codes.NotFound,
	"RangeStream does not support revision filters":                         codes.Unimplemented,
	TextPrefix + ErrSeparate.Error():                                        codes.Unavailable,
	"context deadline exceeded":                                             codes.DeadlineExceeded,
}

// TestErrorTexts compares the errors that clients can get with those in etcd's client library. The library must declare
// each text with the same code, except for those in textExceptions.
func TestErrorTexts(t *testing.T) {
	for _, e := range wireErrors() {
		st := status.Convert(e.status())
		if want, ok := textExceptions[st.Message()]; ok {
			if st.Code() != want {
				t.Errorf("%v: code %v, want %v", e.sentinel, st.Code(), want)
			}
			continue
		}
		var known rpctypes.EtcdError
		if !errors.As(rpctypes.Error(e.status()), &known) {
			// The library's own lookup table is incomplete, so check the other declared errors.
			if !declared(e.status()) {
				t.Errorf("%v: text %q is unknown to etcd's clients", e.sentinel, st.Message())
			}
			continue
		}
		if known.Code() != st.Code() {
			t.Errorf("%v: code %v, clients expect %v", e.sentinel, st.Code(), known.Code())
		}
	}
}

func declared(err error) bool {
	for _, known := range []error{
		rpctypes.ErrGRPCCanceled, rpctypes.ErrGRPCDeadlineExceeded, rpctypes.ErrGRPCInvalidClientAPIVersion,
		rpctypes.ErrGRPCTimeoutWaitAppliedIndex, rpctypes.ErrGRPCPermissionNotGiven,
	} {
		if status.Code(known) == status.Code(err) && known.Error() == err.Error() {
			return true
		}
	}
	return false
}

func TestStatus(t *testing.T) {
	for _, test := range []struct {
		name string
		err  error
		code codes.Code
		text string
	}{
		{"sentinel", ErrEmptyKey, codes.InvalidArgument, "etcdserver: key is not provided"},
		{"wrapped", fmt.Errorf("range: %w", watch.ErrCompacted), codes.OutOfRange,
			"etcdserver: mvcc: required revision has been compacted"},
		{"raft", raftnode.ErrTimeoutLeaderFail, codes.Unavailable,
			"etcdserver: request timed out, possibly due to previous leader failure"},
		{"too many", raftnode.ErrTooManyRequests, codes.Unknown, "etcdserver: too many requests"},
		{"raw text", ErrStreamSort, codes.Unimplemented, "RangeStream does not support custom sort orders"},
		{"deadline", context.DeadlineExceeded, codes.DeadlineExceeded, "context deadline exceeded"},
		{"context", context.Canceled, codes.Canceled, "etcdserver: request canceled"},
		{"unknown", errors.New("disk on fire"), codes.Unknown, "disk on fire"},
		{"with figures", fmt.Errorf("defragment db: %w", &backend.SpaceError{Dir: "/data", NeededBytes: 30 << 20, FreeBytes: 25<<20 + 1<<19}),
			codes.ResourceExhausted, "etcdserver: not enough free disk space: a copy of the database needs 30.0 MiB, 25.5 MiB are free"},
		{"status from another member", fmt.Errorf("forward: %w", status.Error(codes.NotFound, "etcdserver: member not found")),
			codes.NotFound, "etcdserver: member not found"},
	} {
		st := status.Convert(Status(test.err))
		if st.Code() != test.code || st.Message() != test.text {
			t.Errorf("%s: got %v %q, want %v %q", test.name, st.Code(), st.Message(), test.code, test.text)
		}
	}
	if err := Status(nil); err != nil {
		t.Errorf("nil: got %v", err)
	}
}
