package admin

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// endedProtections returns a warning for each protection that a change of the policy has turned off, with the command
// that turns it on again. Both policies must include the flags. roomRemarks covers the retention and the quota.
func endedProtections(before, after *schedulepb.Policy, isReset bool) (warnings []string) {
	warn := func(what string, undo policyFlags) {
		warnings = append(warnings, fmt.Sprintf(
			"Warning: %s. To undo this, run %s.", what, cmdline.Ctl("maintenance policy set", undo...)))
	}
	switch old, now := before.GetBackup(), after.GetBackup(); {
	case !old.GetEnabled():
	case !now.GetEnabled():
		warn("scheduled backups have stopped, and no alert reports their age", backupFlags(old, now))
	case isReset && !proto.Equal(old, now): // with `policy set`, the operator has typed the new limits
		warn("backups follow the flags again, whose limits may remove older backups", backupFlags(old, now))
	case old.IncrementalInterval > 0 && now.IncrementalInterval == 0:
		warn("incremental backups have stopped", backupFlags(old, now))
	case !old.SkipVerify && now.SkipVerify:
		warn("backups are no longer verified", policyFlags{"--backup-verify"})
	}
	if old, now := before.GetDefrag(), after.GetDefrag(); old.GetEnabled() && !now.GetEnabled() {
		warn("automatic defragmentation has stopped", defragFlags(old, now))
	}
	if old := before.GetIntegrity(); old.GetEnabled() && !after.GetIntegrity().GetEnabled() {
		warn("corruption checks have stopped", policyFlags{"--check-interval=" + time.Duration(old.Interval).String()})
	}
	if old := before.GetRecover(); old.GetAutoRecoverNospace() && !after.GetRecover().GetAutoRecoverNospace() {
		undo := policyFlags{"--auto-recover-nospace"}
		undo.revert("recover-keep-revisions", old.KeepRevisions, after.GetRecover().GetKeepRevisions())
		warn("the cluster no longer prevents or ends NOSPACE by itself", undo)
	}
	if old, now := before.GetMembers(), after.GetMembers(); old.GetVoters() > 0 && now.GetVoters() == 0 {
		warn("lost voters are no longer replaced", membersFlags(old, now))
	}
	return warnings
}

// policyFlags are the arguments of `upkeepctl maintenance policy set`.
type policyFlags []string

// revert adds a flag with the old value of a setting, if the setting has changed.
func (f *policyFlags) revert(name string, old, now any) {
	if old != now {
		*f = append(*f, "--"+name+"="+fmt.Sprint(old))
	}
}

// backupFlags includes the limits, because with the default ones, the next backup could remove most of the old backups.
func backupFlags(old, now *schedulepb.BackupPolicy) policyFlags {
	f := policyFlags{"--backup"}
	f.revert("backup-to", old.Destination, now.GetDestination())
	f.revert("backup-full-interval", time.Duration(old.FullInterval), time.Duration(now.GetFullInterval()))
	f.revert("backup-incremental-interval",
		time.Duration(old.IncrementalInterval), time.Duration(now.GetIncrementalInterval()))
	f.revert("backup-window", old.Window, now.GetWindow())
	if old.KeepCount != now.GetKeepCount() || old.KeepCountIsDefault != now.GetKeepCountIsDefault() {
		f = append(f, fmt.Sprint("--backup-keep-count=", old.KeepCount))
	}
	f.revert("backup-keep-age", time.Duration(old.KeepAge), time.Duration(now.GetKeepAge()))
	f.revert("backup-keep-bytes", old.KeepBytes, now.GetKeepBytes())
	f.revert("backup-compress", old.Compress, now.GetCompress())
	f.revert("backup-verify", !old.SkipVerify, !now.GetSkipVerify())
	return f
}

func defragFlags(old, now *schedulepb.DefragPolicy) policyFlags {
	f := policyFlags{"--defrag"}
	f.revert("rule", old.Rule, now.GetRule())
	f.revert("min-interval", time.Duration(old.MinInterval), time.Duration(now.GetMinInterval()))
	f.revert("window", old.Window, now.GetWindow())
	f.revert("move-leader", old.MoveLeader, now.GetMoveLeader())
	f.revert("compact-first", old.CompactFirst, now.GetCompactFirst())
	return f
}

func membersFlags(old, now *schedulepb.MembersPolicy) policyFlags {
	members := "joined"
	if old.All {
		members = "all"
	}
	f := policyFlags{fmt.Sprint("--voters=", old.Voters), "--members=" + members}
	f.revert("replace-after", time.Duration(old.ReplaceAfter), time.Duration(now.GetReplaceAfter()))
	return f
}
