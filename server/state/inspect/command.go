package inspect

import (
	"fmt"
	"strings"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/limits"
)

// shownOperations is the number of operations that are shown for each branch of a transaction.
const shownOperations = 8

// commandText describes a command of the log. The text contains keys and sizes, but neither values nor passwords.
func commandText(c *pb.InternalRaftRequest) string {
	switch {
	case c.Put != nil:
		return putText(c.Put)
	case c.DeleteRange != nil:
		return "delete " + RangeText(c.DeleteRange.Key, c.DeleteRange.RangeEnd)
	case c.Range != nil:
		return "get " + RangeText(c.Range.Key, c.Range.RangeEnd)
	case c.Txn != nil:
		return txnText(c.Txn)
	case c.Compaction != nil:
		return fmt.Sprintf("compact at revision %d", c.Compaction.Revision)
	case c.LeaseGrant != nil:
		return fmt.Sprintf("grant lease %x of %d s", c.LeaseGrant.ID, c.LeaseGrant.TTL)
	case c.LeaseRevoke != nil:
		return fmt.Sprintf("revoke lease %x and delete its keys", c.LeaseRevoke.ID)
	case c.LeaseCheckpoint != nil:
		return "save the remaining TTL of " + counted(len(c.LeaseCheckpoint.Checkpoints), "lease")
	case c.Alarm != nil:
		return alarmText(c.Alarm)
	case c.ClusterVersionSet != nil:
		return "set the cluster's version to " + c.ClusterVersionSet.Ver
	case c.ClusterMemberAttrSet != nil:
		a := c.ClusterMemberAttrSet
		return "publish member " + MemberText(a.Member_ID, a.MemberAttributes.GetName()) + " at " +
			strings.Join(a.MemberAttributes.GetClientUrls(), ", ")
	case c.DowngradeInfoSet != nil && c.DowngradeInfoSet.Enabled:
		return "allow a downgrade to " + c.DowngradeInfoSet.Ver
	case c.DowngradeInfoSet != nil:
		return "end the downgrade"
	case c.RetentionSample != nil:
		return "record the revision at " + time.Unix(0, c.RetentionSample.TimeUnixNano).UTC().Format(time.RFC3339)
	case c.Maintenance != nil:
		return maintenanceText(c.Maintenance)
	case c.OnlineRestore.GetInPlace():
		return "raise the revision after a recovery, and compact the history"
	case c.OnlineRestore != nil:
		return "replace all keys and leases by those of a snapshot"
	}
	return authText(c)
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

func putText(r *pb.PutRequest) string {
	text := "put " + KeyText(r.Key) + " (" + counted(len(r.Value), "byte") + ")"
	if r.IgnoreValue {
		text = "put " + KeyText(r.Key) + " with its current value"
	}
	if r.Lease != 0 {
		text += fmt.Sprintf(" with lease %x", r.Lease)
	}
	return text
}

func txnText(r *pb.TxnRequest) string {
	if len(r.Compare) == 0 {
		return operationsText(r.Success)
	}
	var keys []string
	for i, c := range r.Compare {
		if i == shownOperations {
			keys = append(keys, fmt.Sprintf("%d more", len(r.Compare)-i))
			break
		}
		keys = append(keys, RangeText(c.Key, c.RangeEnd))
	}
	text := "if " + strings.Join(keys, ", ") + " matches: " + operationsText(r.Success)
	if len(r.Failure) > 0 {
		text += "; else: " + operationsText(r.Failure)
	}
	return text
}

func operationsText(ops []*pb.RequestOp) string {
	var texts []string
	for i, op := range ops {
		if i == shownOperations {
			texts = append(texts, fmt.Sprintf("and %d more", len(ops)-i))
			break
		}
		switch {
		case op.GetRequestPut() != nil:
			texts = append(texts, putText(op.GetRequestPut()))
		case op.GetRequestDeleteRange() != nil:
			texts = append(texts, "delete "+RangeText(op.GetRequestDeleteRange().Key, op.GetRequestDeleteRange().RangeEnd))
		case op.GetRequestRange() != nil:
			texts = append(texts, "get "+RangeText(op.GetRequestRange().Key, op.GetRequestRange().RangeEnd))
		case op.GetRequestTxn() != nil:
			texts = append(texts, "("+txnText(op.GetRequestTxn())+")")
		}
	}
	if len(texts) == 0 {
		return "nothing"
	}
	return strings.Join(texts, ", ")
}

func alarmText(r *pb.AlarmRequest) string {
	of := r.Alarm.String()
	if r.MemberID != 0 {
		of += fmt.Sprintf(" of member %x", r.MemberID)
	}
	switch r.Action {
	case pb.AlarmRequest_ACTIVATE:
		return "raise the alarm " + of
	case pb.AlarmRequest_DEACTIVATE:
		return "lower the alarm " + of
	}
	return "list the alarms"
}

func maintenanceText(c *schedulepb.Command) string {
	switch a := c.Action.(type) {
	case *schedulepb.Command_Begin:
		return fmt.Sprintf("begin a maintenance task on member %x: %s", a.Begin.GetTask().GetMember(), kindText(a.Begin.GetTask().GetKind()))
	case *schedulepb.Command_Progress:
		return fmt.Sprintf("report progress of task %d", a.Progress.Task)
	case *schedulepb.Command_Finish:
		return fmt.Sprintf("end task %d", a.Finish.Task)
	case *schedulepb.Command_SetPolicy:
		return "set the maintenance policy"
	case *schedulepb.Command_SetPause:
		return "pause or resume maintenance"
	case *schedulepb.Command_OpenRun:
		return "open a maintenance run"
	case *schedulepb.Command_EndRun:
		return "end a maintenance run"
	case *schedulepb.Command_Note:
		return "record a maintenance event"
	case *schedulepb.Command_Repair:
		return "repeat the maintenance schedule for a member that has lost it"
	case *schedulepb.Command_SetLimit:
		return "change the limit of " + limits.Name(&schedulepb.Limit{Prefix: a.SetLimit.Prefix, User: a.SetLimit.User})
	}
	return "change the maintenance schedule"
}

func kindText(kind schedulepb.Kind) string {
	return strings.ReplaceAll(strings.ToLower(kind.String()), "_", "-")
}

func authText(c *pb.InternalRaftRequest) string {
	switch {
	case c.AuthEnable != nil:
		return "turn authentication on"
	case c.AuthDisable != nil:
		return "turn authentication off"
	case c.Authenticate != nil:
		return "log in " + KeyText(c.Authenticate.Name)
	case c.AuthUserAdd != nil:
		return "add user " + KeyText(c.AuthUserAdd.Name)
	case c.AuthUserDelete != nil:
		return "delete user " + KeyText(c.AuthUserDelete.Name)
	case c.AuthUserChangePassword != nil:
		return "change the password of user " + KeyText(c.AuthUserChangePassword.Name)
	case c.AuthUserGrantRole != nil:
		return "give user " + KeyText(c.AuthUserGrantRole.User) + " the role " + KeyText(c.AuthUserGrantRole.Role)
	case c.AuthUserRevokeRole != nil:
		return "take the role " + KeyText(c.AuthUserRevokeRole.Role) + " from user " + KeyText(c.AuthUserRevokeRole.Name)
	case c.AuthRoleAdd != nil:
		return "add role " + KeyText(c.AuthRoleAdd.Name)
	case c.AuthRoleDelete != nil:
		return "delete role " + KeyText(c.AuthRoleDelete.Role)
	case c.AuthRoleGrantPermission != nil:
		p := c.AuthRoleGrantPermission
		return "let role " + KeyText(p.Name) + " " + strings.ToLower(p.Perm.GetPermType().String()) + " " +
			RangeText(p.Perm.GetKey(), p.Perm.GetRangeEnd())
	case c.AuthRoleRevokePermission != nil:
		p := c.AuthRoleRevokePermission
		return "take from role " + KeyText(p.Role) + " the permission for " + RangeText(p.Key, p.RangeEnd)
	case c.AuthStatus != nil, c.AuthUserGet != nil, c.AuthUserList != nil, c.AuthRoleGet != nil, c.AuthRoleList != nil:
		return "read users and roles"
	}
	return "a request that this version does not know"
}
