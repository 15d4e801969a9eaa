package maintenance

import (
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/server/internal/room"
)

// This file puts a room.Cure into words. An operator pastes the commands in their order, so the text has no
// placeholders, and no command that is only an alternative.

const commandFollowRecovery = "`upkeepctl maintenance run recover --follow`"

// cureText returns a line each for the cause of NOSPACE, the way back to writes, and the way to keep them. automatic
// describes a recovery that needs no operator, and is "" if there is none.
func cureText(in PlanInput, c room.Cure, automatic string) string {
	var lines []string
	if c.Verdict.State == room.Full {
		lines = append(lines, "Cause: "+causeText(c))
	}
	// A requested recovery would wait for a member that is down. The automatic one does not, so turn that on first.
	first, running := room.Change{Quota: c.Quota}, present(in.Members)
	if len(running) < len(in.Members) {
		in.Members, first.Recover, c.Lasting.Recover = running, c.Lasting.Recover, false
	}
	if blocked, _ := recoverGate(in); blocked != "" {
		lines = append(lines, "The recovery has to wait: "+blocked)
	} else if blocked = lacksDisk(c.Member); blocked != "" && c.Step == room.Defragment {
		lines = append(lines, "The recovery has to wait: "+blocked)
	}
	if automatic != "" {
		c.Lasting.Quota = max(c.Lasting.Quota, c.Quota)
		lines = append(lines, "To accept writes again: "+automatic)
	} else {
		lines = append(lines, "To accept writes again: "+reliefText(in, c, first))
	}
	if c.Lasting != (room.Change{}) {
		lines = append(lines, "To prevent the next alarm: "+lastingText(c))
	}
	return strings.Join(lines, ".\n") + "."
}

func causeText(c room.Cure) string {
	a := c.Member.Account
	data, history := a.GetData(), a.GetHistory()
	text := fmt.Sprintf("%s has %s of data and %s of history in a file of %s, and its quota is %s",
		NameOf(c.Member), SizeText(data), SizeText(history), SizeText(c.Member.File), SizeText(c.Member.Quota))
	switch {
	case room.Idle(2*(data+history), c.Member.File):
		return "the file is mostly empty. " + text
	case data >= history:
		return "the current data fills the database. " + text
	case c.Retention.Enabled():
		return "the retained history fills the database. " + text
	}
	return "history fills the database, because no retention compacts it. " + text
}

// reliefText names the commands that end the alarm, and the history that they give up. change may be empty.
func reliefText(in PlanInput, c room.Cure, change room.Change) string {
	var steps []string
	f, size, before := c.Member, c.Verdict.Size, int64(0)
	if r := (recoverSteps{in: in, leader: f}); r.hasMore(r.target()) {
		before = r.target()
	}
	switch {
	case c.Quota > 0: // it is part of the change
	case c.Step == room.DeleteKeys:
		return fmt.Sprintf("delete keys, and look at the status again. Even without its history, %s needs about %s. "+
			"A larger quota needs more disk space, or a restart with --quota-backend-bytes", NameOf(f), SizeText(size))
	case c.Step == room.DropHistory:
		size, before = f.Account.GetPackedData(), f.Revision
		steps = append(steps, fmt.Sprintf("`upkeepctl compaction %d`", before))
	}
	if change != (room.Change{}) {
		steps = append(steps, change.Command())
	}
	if len(steps) == 0 || !change.Recover && !in.Policy.GetRecover().GetAutoRecoverNospace() {
		steps = append(steps, commandFollowRecovery)
	}
	text := "run " + strings.Join(steps, ", then ") + ". This gives up "
	if before > 0 {
		text += fmt.Sprintf("the history before revision %d", before)
	} else {
		text += "no history"
	}
	if c.Quota == 0 && c.Verdict.State == room.Full {
		text += ", and leaves a file of about " + SizeText(size)
	}
	if change.Recover {
		text += ". The cluster then recovers by itself, and a member that is down makes room when it returns"
	}
	return text
}

func lastingText(c room.Cure) string {
	text := "run " + c.Lasting.Command()
	if c.Lasting.Retention == 0 {
		return text + ". This leaves the retention as it is"
	}
	text += ". From then on, this gives up the history that is older than " + room.TimeText(c.Lasting.Retention)
	if c.ForBackups {
		text += ", which is the least that incremental backups need"
	}
	if c.Measured {
		text += ". The rest fits at the recent rate of writes"
	} else {
		text += "; the status warns if the rest does not fit"
	}
	return text + room.CostToWatchers(c.Lasting.Retention)
}
