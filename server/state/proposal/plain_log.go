package proposal

import (
	"cmp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// A plain log contains only entries that etcd can apply. The log must be plain while any of these holds:
//
//   - a member runs etcd, or was started with --plain-log;
//   - a client has requested it with `upkeepctl maintenance plain-log on`;
//   - a downgrade is enabled, because members that run an older etcd may join afterwards.
//
// Log entries determine when each of these conditions begins and ends, so all members switch at the same entry. For a downgrade, the entry
// is a separate command. For the other conditions, it is the entry with which a member publishes itself. A member does this at each start,
// and when a client requests a plain log or withdraws the request:
//
//	written by                     with                       effect
//	a member that runs etcd        no log position            the log must be plain
//	Upkeep in place of etcd        a log position             the log need no longer be plain, unless another condition holds
//	a member with --plain-log      a log position and a flag  the log must be plain
//	a member, for a client         the client's request       the log must be plain, or need no longer be plain for this reason
//
// So while a member runs etcd, no command that only Upkeep understands is added to the log. But such commands may already be in the log when
// etcd joins. The leader may even append more of them, until it has applied the entry that makes the log plain. Members that run etcd must
// not receive these commands:
//
//   - Members that run Upkeep remove the log up to the last of these commands, in memory and on disk (makePlain in raftnode/compact.go). If
//     a member that runs etcd lacks the removed entries, it receives a state transfer instead. If etcd is started on a directory of Upkeep,
//     it does not find these commands in the log there.
//   - raftnode/etcdpeer never sends such a command to a member that runs etcd.

// PlainLogError is returned for a command that only Upkeep understands, while the log must be plain.
type PlainLogError struct {
	members       []string // members that run etcd or were started with --plain-log; may be empty
	downgrading   bool
	askedForPlain bool
}

// NewPlainLogError returns an error that contains the reasons why the log must currently be plain.
func NewPlainLogError(cluster *membership.Cluster) error {
	var names []string
	for _, m := range cluster.Members() {
		if m.NeedsPlainLog() {
			names = append(names, cmp.Or(m.Name, identity.Hex(m.ID)))
		}
	}
	return &PlainLogError{names, cluster.Downgrade().Enabled, cluster.PlainLogWish().Plain}
}

func (e *PlainLogError) Error() string {
	const refused = "not possible while the log may only contain entries that etcd understands: "
	switch {
	case len(e.members) > 0:
		return refused + strings.Join(e.members, ", ") + " run etcd or were started with --plain-log"
	case e.downgrading:
		return refused + "a downgrade is enabled; complete it, or cancel it with " + cmdline.Ctl("downgrade cancel")
	case e.askedForPlain:
		return refused + "a client has requested it; " + cmdline.Ctl("maintenance plain-log off") + " ends that"
	}
	return refused + "a member that runs etcd is connected"
}

// Is makes the error match the sentinel errors of both the log and the schedule.
func (e *PlainLogError) Is(target error) bool {
	return target == raftnode.ErrPlainLog || target == schedule.ErrPlainLog
}

// GRPCStatus returns the status that clients receive.
func (e *PlainLogError) GRPCStatus() *status.Status {
	return status.New(codes.FailedPrecondition, e.Error())
}
