package admin

import (
	"fmt"
	"slices"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// diskProblems returns a line for each member whose disk has little free space.
func diskProblems(members []*schedulepb.Figures) (found []string) {
	for _, f := range members {
		if text := diskProblem(f, members); text != "" {
			found = append(found, text)
		}
		if size := max(f.FullDisk.GetSafetyBytes(), f.LowDisk.GetSafetyBytes()); size > 0 {
			found = append(found, fmt.Sprintf("safety snapshots take %s of the disk of %s: move those that you still "+
				"need out of safety/ in its data directory, and delete the others",
				bytesize.Text(size), maintenance.NameOf(f)))
		}
	}
	return found
}

func diskProblem(f *schedulepb.Figures, members []*schedulepb.Figures) string {
	d, name := f.FullDisk, maintenance.NameOf(f)
	if d == nil {
		return lowDiskProblem(f)
	}
	// The difference is named, because both sizes can be equal after rounding.
	sizes := fmt.Sprintf("%s has %s of free space and needs %s more",
		d.Path, bytesize.Text(d.Free), bytesize.Text(d.Needed-d.Free))
	switch {
	case d.ForState:
		return fmt.Sprintf("the disk of %s has no room for the leader's database, so %s cannot catch up: %s; "+
			"free space there, or %s", name, name, sizes, withoutMoreSpace(f, members))
	case f.NoSpace: // the advice is next to the alarm
		return fmt.Sprintf("writes are refused because the disk of %s is nearly full: %s", name, sizes)
	case isStuck(f):
		return fmt.Sprintf("the disk of %s is full, so the other members continue without this one: %s; "+
			"free space there, or %s", name, sizes, withoutMoreSpace(f, members))
	case f.WritesWaitFor != "":
		return fmt.Sprintf("writes to %s wait for room, because its disk is nearly full: %s", name, sizes)
	}
	return fmt.Sprintf("the disk of %s is nearly full: %s; "+
		"free space there, because the other members continue without this one", name, sizes)
}

// lowDiskProblem returns the warning for a disk that still takes writes, or "".
func lowDiskProblem(f *schedulepb.Figures) string {
	d, name := f.LowDisk, maintenance.NameOf(f)
	switch {
	case d == nil:
		return ""
	case d.LacksInodes:
		return fmt.Sprintf("the disk of %s has few inodes left: delete other files from the disk of %s, "+
			"because the member needs new files to release its WAL, to defragment, and to start", name, d.Path)
	}
	return fmt.Sprintf("the disk of %s is nearly full, with %s left: free space, "+
		"because writes are refused before it is full", name, bytesize.Text(d.Free))
}

// isStuck reports whether a full disk keeps a member from applying entries, so that no compaction reaches it.
func isStuck(f *schedulepb.Figures) bool {
	return f.FullDisk != nil && (f.FullDisk.ForState || f.CommitStalledFor > 0 || f.LogStalledFor > 0)
}

// withoutMoreSpace returns the next step for a member that is stuck. Only a new file helps it, so the content has to
// fit next to the old file, or at least instead of it.
func withoutMoreSpace(f *schedulepb.Figures, members []*schedulepb.Figures) string {
	const replace = "replace the member with an empty one, which needs no space for its old file"
	i := slices.IndexFunc(members, (*schedulepb.Figures).GetIsLeader)
	if i < 0 || members[i].GetAccount().GetPacked() == 0 {
		return replace
	}
	leader := members[i]
	beside := f.FullDisk.Free - reserve.Last
	instead := beside + f.File
	copies := room.Reported(members, false).Members[i].DiskHolds
	switch packed := leader.Account.Packed; {
	case f.FullDisk.ForState && packed <= beside && !copies(packed):
		return "on the disk of the leader, which has no room for the defragmentation that would shrink its file. " +
			"If you cannot, " + lessContent(leader, copies(leader.Account.PackedLater))
	case f.FullDisk.ForState && packed <= beside:
		return "shrink the leader's file with " +
			cmdline.Ctl("maintenance run defrag --member", fmt.Sprintf("%x", leader.Member), "--follow")
	case packed <= instead:
		return replace
	}
	return lessContent(leader, leader.Account.PackedLater <= instead)
}

// lessContent returns the step that makes the content smaller. dataFits reports whether only history has to go.
func lessContent(leader *schedulepb.Figures, dataFits bool) string {
	if dataFits && leader.Revision > leader.CompactRevision {
		return fmt.Sprintf("give up the history before revision %d with %s, and look at the status again",
			leader.Revision, cmdline.Ctl("compaction", fmt.Sprint(leader.Revision)))
	}
	return "delete keys, and look at the status again"
}
