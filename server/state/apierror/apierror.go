// Package apierror has the one table that maps errors to gRPC statuses. It applies to the calls of clients and to those
// between members, so it lies below both.
package apierror

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// Errors of the services themselves.
var (
	ErrEmptyKey                = errors.New("key is not provided")
	ErrTooManyOps              = errors.New("too many operations in txn request")
	ErrDuplicateKey            = errors.New("duplicate key given in txn request")
	ErrInvalidSortOption       = errors.New("invalid sort option")
	ErrInvalidClientAPIVersion = errors.New("invalid client api version")
	ErrLearner                 = errors.New("rpc not supported for learner")

	ErrDowngradeFormat      = errors.New("wrong downgrade target version format")
	ErrDowngradeTarget      = errors.New("invalid downgrade target version")
	ErrDowngradeNoVersion   = errors.New("cluster version not found during downgrade")
	ErrDowngradeInProgress  = errors.New("cluster has a downgrade job in progress")
	ErrStreamSort           = errors.New("RangeStream does not support custom sort orders")
	ErrStreamRevisionFilter = errors.New("RangeStream does not support revision filters")
)

// wireError is an entry of the table. It defines the code and the text that clients get for an error. Clients match on the
// text, so it is exactly etcd's. The code is also etcd's, even if another one would fit better.
type wireError struct {
	sentinel error
	code     codes.Code
	text     string // the prefix TextPrefix is added unless raw is set
	raw      bool   // send the text without the prefix
}

// TextPrefix begins the texts of most errors.
const TextPrefix = "etcdserver: "

// wireErrors returns the table that maps the errors of all our packages to gRPC statuses.
func wireErrors() []wireError {
	return slices.Concat(requestErrors(), stateErrors(), clusterErrors(), authErrors(), scheduleErrors())
}

// requestErrors returns the errors for malformed requests.
func requestErrors() []wireError {
	return []wireError{
		{sentinel: ErrEmptyKey, code: codes.InvalidArgument, text: "key is not provided"},
		{sentinel: ErrTooManyOps, code: codes.InvalidArgument, text: "too many operations in txn request"},
		{sentinel: ErrDuplicateKey, code: codes.InvalidArgument, text: "duplicate key given in txn request"},
		{sentinel: ErrInvalidSortOption, code: codes.InvalidArgument, text: "invalid sort option"},
		{sentinel: ErrInvalidClientAPIVersion, code: codes.InvalidArgument, text: "invalid client api version"},
		{sentinel: membership.ErrInvalidURLs, code: codes.InvalidArgument, text: "given member URLs are invalid"},
		{sentinel: apply.ErrKeyNotFound, code: codes.InvalidArgument, text: "key not found"},
		{sentinel: apply.ErrValueProvided, code: codes.InvalidArgument, text: "value is provided"},
		{sentinel: apply.ErrLeaseProvided, code: codes.InvalidArgument, text: "lease is provided"},
		{sentinel: apply.ErrUnknownCommand, code: codes.Unknown, text: "unknown method"},
		{sentinel: ErrDowngradeFormat, code: codes.InvalidArgument, text: "wrong downgrade target version format"},
		{sentinel: ErrDowngradeTarget, code: codes.InvalidArgument, text: "invalid downgrade target version"},
		{sentinel: ErrDowngradeNoVersion, code: codes.FailedPrecondition, text: "cluster version not found during downgrade"},
		{sentinel: ErrDowngradeInProgress, code: codes.FailedPrecondition, text: "cluster has a downgrade job in progress"},
		{sentinel: ErrStreamSort, code: codes.Unimplemented, text: ErrStreamSort.Error(), raw: true},
		{sentinel: ErrStreamRevisionFilter, code: codes.Unimplemented, text: ErrStreamRevisionFilter.Error(), raw: true},
		{sentinel: raftnode.ErrRequestTooLarge, code: codes.InvalidArgument, text: "request is too large"},
	}
}

// Errors of locks and elections. The table does not contain them, so clients get exactly these texts, with the code
// Unknown.
var (
	ErrLockExpired   = errors.New("mutex: session is expired")
	ErrNotElected    = errors.New("election: not leader")
	ErrNoneElected   = errors.New("election: no leader")
	ErrObserveClosed = errors.New("election: observe closed early")
	ErrNoLeaderKey   = errors.New(`"leader" field must be provided`)
)

// ErrDamaged is returned by a member that has withdrawn from its clients.
var ErrDamaged = errors.New("the database of this member is damaged" + phrases.UseAnotherMember)

// ErrSeparate is returned by a cluster of one whose flags name a machine that serves another cluster.
var ErrSeparate = errors.New("this member is a cluster of one, but its flags name a member of another cluster; " +
	"its maintenance status says what to do")

// stateErrors returns the errors of the store, of leases and of the disk.
func stateErrors() []wireError {
	return []wireError{
		{sentinel: quota.ErrNoSpace, code: codes.ResourceExhausted, text: "mvcc: database space exceeded"},
		{sentinel: quota.ErrCorrupt, code: codes.DataLoss, text: "corrupt cluster"},
		{sentinel: lease.ErrNotFound, code: codes.NotFound, text: "requested lease not found"},
		{sentinel: lease.ErrExists, code: codes.FailedPrecondition, text: "lease already exists"},
		{sentinel: mvcc.ErrCompacted, code: codes.OutOfRange, text: "mvcc: required revision has been compacted"},
		{sentinel: mvcc.ErrFutureRevision, code: codes.OutOfRange, text: "mvcc: required revision is a future revision"},
		{sentinel: lease.ErrTTLTooLarge, code: codes.OutOfRange, text: "too large lease TTL"},
		{sentinel: mvcc.ErrClosed, code: codes.Unavailable, text: "server stopped"},
		{sentinel: lease.ErrClosed, code: codes.Unavailable, text: "server stopped"},
		{sentinel: backend.ErrClosed, code: codes.Unavailable, text: "server stopped"},
		{sentinel: watch.ErrClosed, code: codes.Unavailable, text: "server stopped"},

		// etcd does not have these errors.
		{sentinel: ErrDamaged, code: codes.Unavailable, text: ErrDamaged.Error()},
		{sentinel: ErrSeparate, code: codes.Unavailable, text: ErrSeparate.Error()},
		{sentinel: raftnode.ErrOvertaken, code: codes.Unavailable, text: raftnode.ErrOvertaken.Error()},
		{sentinel: backend.ErrBusy, code: codes.FailedPrecondition, text: "defragmentation is already running"},
		{sentinel: mvcc.ErrRevisionsUsedUp, code: codes.ResourceExhausted, text: mvcc.ErrRevisionsUsedUp.Error()},
		{sentinel: backend.ErrNoDiskSpace, code: codes.ResourceExhausted, text: "not enough free disk space"},
		{sentinel: backend.ErrReplaced, code: codes.Unavailable, text: "state was replaced by a snapshot"},
	}
}

// clusterErrors returns the errors of membership and leadership, and those of calls that end before there is a response.
func clusterErrors() []wireError {
	return []wireError{
		{sentinel: membership.ErrMemberNotFound, code: codes.NotFound, text: "member not found"},
		{sentinel: membership.ErrIDRemoved, code: codes.NotFound, text: "member not found"},
		{sentinel: membership.ErrIDExists, code: codes.FailedPrecondition, text: "member ID already exist"},
		{sentinel: membership.ErrPeerURLExists, code: codes.FailedPrecondition, text: "Peer URLs already exists"},
		{sentinel: membership.ErrNotLearner, code: codes.FailedPrecondition, text: "can only promote a learner member"},
		{sentinel: membership.ErrLearnerNotReady, code: codes.FailedPrecondition,
			text: "can only promote a learner member which is in sync with leader"},
		{sentinel: membership.ErrTooManyLearners, code: codes.FailedPrecondition,
			text: "too many learner members in cluster"},
		{sentinel: membership.ErrLastVoter, code: codes.FailedPrecondition,
			text: membership.ErrLastVoter.Error()}, // etcd crashes instead
		{sentinel: raftnode.ErrLastVoter, code: codes.FailedPrecondition, text: membership.ErrLastVoter.Error()},
		{sentinel: membership.ErrUnhealthy, code: codes.Unavailable, text: "unhealthy cluster"},
		{sentinel: ErrLearner, code: codes.FailedPrecondition, text: "rpc not supported for learner"},
		{sentinel: raftnode.ErrNoLeader, code: codes.Unavailable, text: "no leader"},
		{sentinel: raftnode.ErrLeaderChanged, code: codes.Unavailable, text: "leader changed"},
		{sentinel: raftnode.ErrStopped, code: codes.Unavailable, text: "server stopped"},
		{sentinel: raftnode.ErrRemoved, code: codes.Unavailable, text: "server stopped"},
		{sentinel: raftnode.ErrTimeout, code: codes.Unavailable, text: "request timed out"},
		{sentinel: raftnode.ErrTimeoutLeaderFail, code: codes.Unavailable,
			text: "request timed out, possibly due to previous leader failure"},
		{sentinel: raftnode.ErrTimeoutConnectionLost, code: codes.Unavailable, text: "request timed out, possibly due to connection lost"},
		{sentinel: raftnode.ErrTimeoutWaitApplied, code: codes.Unavailable,
			text: "request timed out, waiting for the applied index took too long"},
		{sentinel: raftnode.ErrNotLeader, code: codes.FailedPrecondition, text: "not leader"},
		{sentinel: raftnode.ErrBadTransferee, code: codes.FailedPrecondition, text: "bad leader transferee"},
		{sentinel: context.Canceled, code: codes.Canceled, text: "request canceled"},
		{sentinel: context.DeadlineExceeded, code: codes.DeadlineExceeded, text: context.DeadlineExceeded.Error(), raw: true},

		// A more specific code would be better, but clients have always received Unknown.
		{sentinel: membership.ErrNotEnoughStarted, code: codes.Unknown,
			text: "re-configuration failed due to not enough started members"},
		{sentinel: raftnode.ErrTooManyRequests, code: codes.Unknown, text: "too many requests"},
		{sentinel: budget.ErrCrowded, code: codes.Unknown, text: "too many requests"},
		{sentinel: raftnode.ErrTimeoutLeaderTransfer, code: codes.Unknown,
			text: "request timed out, leader transfer took too long"},
	}
}

// authErrors returns the errors for missing permissions, and for invalid changes of users and roles.
func authErrors() []wireError {
	invalid, failed := codes.InvalidArgument, codes.FailedPrecondition
	table := []wireError{
		{sentinel: auth.ErrPermissionDenied, code: codes.PermissionDenied},
		{sentinel: auth.ErrInvalidToken, code: codes.Unauthenticated},
		{sentinel: auth.ErrUserEmpty, code: invalid}, {sentinel: auth.ErrRoleEmpty, code: invalid},
		{sentinel: auth.ErrNameTooLong, code: invalid},
		{sentinel: auth.ErrAuthFailed, code: invalid}, {sentinel: auth.ErrPermissionGiven, code: invalid},
		{sentinel: auth.ErrInvalidManagement, code: invalid}, {sentinel: auth.ErrOldRevision, code: invalid},
		{sentinel: auth.ErrRootUserMissing, code: failed}, {sentinel: auth.ErrRootRoleMissing, code: failed},
		{sentinel: auth.ErrUserExists, code: failed}, {sentinel: auth.ErrUserNotFound, code: failed},
		{sentinel: auth.ErrRoleExists, code: failed}, {sentinel: auth.ErrRoleNotFound, code: failed},
		{sentinel: auth.ErrRoleNotGranted, code: failed}, {sentinel: auth.ErrPermissionMissing, code: failed},
		{sentinel: auth.ErrNotEnabled, code: failed},
	}
	for i := range table {
		table[i].text = table[i].sentinel.Error()
	}
	return table
}

// scheduleErrors returns the errors of the maintenance schedule. etcd does not have them.
func scheduleErrors() []wireError {
	var out []wireError
	for _, sentinel := range []error{schedule.ErrBusy, schedule.ErrPaused, schedule.ErrNotOpen, schedule.ErrTooManyRuns, schedule.ErrTooManyLimits} {
		out = append(out, wireError{sentinel: sentinel, code: codes.FailedPrecondition, text: sentinel.Error(), raw: true})
	}
	return append(out, wireError{sentinel: schedule.ErrNoLimit, code: codes.NotFound, text: schedule.ErrNoLimit.Error(), raw: true})
}

// wireTable contains the status for each entry of wireErrors. It must not be modified.
var wireTable = func() (table []tableLine) {
	for _, e := range wireErrors() {
		table = append(table, tableLine{sentinel: e.sentinel, status: e.status()})
	}
	return table
}()

type tableLine struct{ sentinel, status error }

func (e wireError) status() error {
	if e.raw {
		return status.Error(e.code, e.text)
	}
	return status.Error(e.code, TextPrefix+e.text)
}

// Status converts err to the gRPC status that clients get. If the table does not contain err, the code is Unknown and the
// text is that of err. An error that already is a status, such as one from another member, is returned unchanged.
func Status(err error) error {
	if err == nil {
		return nil
	}
	if errors.As(err, new(*budget.TooLargeError)) {
		return status.Error(codes.ResourceExhausted, TextPrefix+err.Error())
	}
	var carrier interface{ GRPCStatus() *status.Status }
	if errors.As(err, &carrier) {
		return carrier.GRPCStatus().Err()
	}
	for _, line := range wireTable {
		if errors.Is(err, line.sentinel) {
			return withFigures(line.status, err)
		}
	}
	if errors.Is(err, mvcc.ErrCorrupt) || errors.Is(err, backend.ErrCorrupt) {
		return status.Error(codes.Unavailable, err.Error()) // clients then try another member
	}
	return status.Error(codes.Unknown, err.Error())
}

// withFigures returns the status base. If err contains the required and the available space, these figures are appended to the text.
func withFigures(base, err error) error {
	var measured interface{ Figures() string }
	if !errors.As(err, &measured) {
		return base
	}
	s := status.Convert(base)
	return status.Errorf(s.Code(), "%s: %s", s.Message(), measured.Figures())
}
