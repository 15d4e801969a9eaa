package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// checkRoom returns an error if a member cannot follow a new retention or quota. Values that stay as they are, or are
// removed, always pass. So does a member that is down, which must not keep the others in an alarm; see unmetPolicy.
func checkRoom(before, after *schedulepb.Policy, members []*schedulepb.Figures) error {
	changed := &schedulepb.Policy{}
	if !room.SetsRetention(before) || after.GetRetention() != before.GetRetention() {
		changed.Retention = after.Retention
	}
	if after.Quota != before.GetQuota() {
		changed.Quota = after.Quota
	}
	for _, f := range members {
		if why := cannotFollow(changed, f); why != "" {
			return bad("%s", why)
		}
	}
	return nil
}

// unmetPolicy returns a problem for each member that does not follow the retention or the quota of the policy.
func unmetPolicy(in maintenance.PlanInput) (found []string) {
	for _, f := range in.Members {
		if why := cannotFollow(in.Policy, f); why != "" {
			found = append(found, why)
		}
	}
	return found
}

// cannotFollow returns the reason why a member cannot follow the retention or the quota of a policy, with the remedy.
// It returns "" if the member can, or has not answered.
func cannotFollow(p *schedulepb.Policy, f *schedulepb.Figures) string {
	name, flags, keep := maintenance.NameOf(f), room.FlagsFor(p), p.GetRetention()
	switch quota := room.QuotaUnder(p, f); {
	case flags == "" || f.File == 0:
	case f.Settings.GetLikeEtcd():
		return fmt.Sprintf("%s has --like=etcd, and etcd takes the retention and the quota only from its flags: "+
			"start it with %s", name, flags)
	case room.IgnoresPolicy(f):
		return fmt.Sprintf("%s runs etcd, which takes the retention and the quota only from its flags: "+
			"make sure that it has %s", name, flags)
	case quota > 0 && quota < p.Quota:
		return fmt.Sprintf("the memory map of %s allows a quota of at most %s: set that, or restart it with "+
			"--quota-backend-bytes=%d", name, room.QuotaText(quota>>20<<20), p.Quota)
	case keep > 0 && keep <= f.Settings.MinRetention:
		return fmt.Sprintf("the retention must be longer than the --upkeep-min-retention of %s, which is %s",
			name, room.TimeText(time.Duration(f.Settings.MinRetention)))
	}
	return ""
}

// roomRemarks returns the warnings and the next steps after a change of the retention or the quota. It updates the
// quotas in the figures, which are from before the change.
func roomRemarks(before *schedulepb.Policy, in maintenance.PlanInput) (remarks []string) {
	var larger, silent, full []string
	for _, f := range in.Members {
		name, old := maintenance.NameOf(f), f.Quota
		f.Quota = room.QuotaUnder(in.Policy, f)
		switch wanted := in.Policy.Quota; {
		case f.File == 0:
			silent = append(silent, name)
		case f.Quota < old && f.File >= f.Quota:
			full = append(full, name)
		case wanted > 0 && wanted != before.Quota && f.Quota != wanted:
			larger = append(larger, name)
		}
		if remark := retentionRemark(before, in.Policy, f); f.IsLeader && remark != "" {
			remarks = append(remarks, remark)
		}
	}
	about := func(names []string, format string) {
		if slices.Sort(names); len(names) > 0 {
			remarks = append(remarks, fmt.Sprintf(format, english.WordSeries(names, "and")))
		}
	}
	about(full, "Warning: the file no longer fits into the quota on %s, so the next write can raise NOSPACE. "+
		"To undo this, run "+room.Change{Quota: before.Quota}.Command()+".")
	about(larger, "--quota-backend-bytes allows more than this, so the flag applies on %s.")
	about(silent, "There was no answer from %s. The status will show if a member cannot follow the policy.")
	if way := maintenance.WayOut(in); way != "" {
		remarks = append(remarks, "The alarm is still raised.")
		remarks = append(remarks, strings.Split(way, "\n")...)
	}
	return remarks
}

// retentionRemark says what a change of the policy means for the history while a member leads. It may return "".
func retentionRemark(before, after *schedulepb.Policy, f *schedulepb.Figures) string {
	switch old, keep := room.RetentionUnder(before, f), room.RetentionUnder(after, f); {
	case old.Enabled() && !keep.Enabled():
		undo := "To undo this, run " + room.Change{Retention: old.Period}.Command() + "."
		if old.Period == 0 { // the policy cannot count revisions
			undo = "To start it again, set a --retention above 0, or reset the policy."
		}
		return "Warning: automatic compaction has stopped. Unless clients compact, the history will fill the " +
			"database. " + undo
	case !room.SetsRetention(after) && keep != old && (keep.Revisions > 0 || keep.Period < old.Period):
		return fmt.Sprintf("Warning: --auto-compaction-retention=%s applies again, so older history is compacted.",
			keep.String())
	case old.Period == 0 && keep.Period > 0:
		return fmt.Sprintf("The history that was written without a retention time counts as new, so it is compacted "+
			"in %s. The status warns if the file fills up before then.", keep.String())
	}
	return ""
}
