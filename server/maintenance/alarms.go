package maintenance

import (
	"fmt"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Alarms apply to the whole cluster, and each of them makes all members refuse writes. An alarm contains the ID of a member, but that
// member need not be in this cluster: it may have been removed, or the alarm may come from a snapshot of another cluster. If members
// differ and no history has a majority, CORRUPT is raised for member 0. Planners therefore use the list of all raised alarms, and not the
// fields NoSpace and Corrupt in the figures of the current members.

// raised returns the sorted IDs of the members for which an alarm of type t is raised.
func (in PlanInput) raised(t pb.AlarmType) []uint64 {
	var ids []uint64
	for _, a := range in.Alarms {
		if a.Alarm == t {
			ids = append(ids, a.MemberID)
		}
	}
	slices.Sort(ids)
	return ids
}

func isNoSpace(a *pb.AlarmMember) bool { return a.Alarm == pb.AlarmType_NOSPACE }

// corrupt returns the members of the cluster for which CORRUPT is raised.
func (in PlanInput) corrupt() []*schedulepb.Figures {
	ids := in.raised(pb.AlarmType_CORRUPT)
	var out []*schedulepb.Figures
	for _, f := range in.Members {
		if slices.Contains(ids, f.Member) {
			out = append(out, f)
		}
	}
	return out
}

// AlarmsText describes the raised alarms and their members. It returns "" if no alarm is raised.
func AlarmsText(alarms []*pb.AlarmMember, members []*schedulepb.Figures) string {
	var out []string
	for _, t := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		var whose []string
		for _, id := range (PlanInput{Alarms: alarms}).raised(t) {
			whose = append(whose, bearer(id, members))
		}
		if len(whose) > 0 {
			out = append(out, fmt.Sprintf("%s is raised for %s", t, strings.Join(whose, ", ")))
		}
	}
	return strings.Join(out, "; ")
}

// bearer describes the member of an alarm for messages. The text includes the ID, because etcd's tools show members by ID.
func bearer(id uint64, members []*schedulepb.Figures) string {
	if id == 0 {
		return "no member in particular"
	}
	for _, f := range members {
		if f.Member != id {
			continue
		}
		if f.Name == "" {
			return NameOf(f)
		}
		return fmt.Sprintf("%s (%x)", f.Name, id)
	}
	return fmt.Sprintf("%x (not in the cluster)", id)
}

// commandRecover is the command that makes the cluster accept writes again.
var commandRecover = cmdline.Ctl("maintenance run recover")

// corruptWayOut describes how to repair the given members, for which CORRUPT is raised.
func corruptWayOut(in PlanInput, corrupt []*schedulepb.Figures) string {
	if len(in.Members) == 1 {
		return fmt.Sprintf("%s has raised CORRUPT, and there is no other member to rebuild it from: restore a backup with "+
			"%s, then lower the alarm with %s",
			NameOf(corrupt[0]), cmdline.Ctl("restore --online FILE"), cmdline.Ctl("alarm disarm"))
	}
	var names, commands []string
	for _, f := range corrupt {
		names = append(names, NameOf(f))
		commands = append(commands, cmdline.Ctl("maintenance rebuild", cmdline.Member(f.Name, f.Member), "--disarm"))
	}
	has := "has"
	if len(names) > 1 {
		has = "have"
	}
	return fmt.Sprintf("%s %s raised CORRUPT: %s", strings.Join(names, ", "), has, strings.Join(commands, ", "))
}
