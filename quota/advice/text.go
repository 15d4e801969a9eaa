package advice

import (
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

var findWriter = cmdline.Ctl("inspect writers") + " shows who writes"

func (s Situation) noLargerLimit() string {
	if s.OnDisk() {
		return "A larger database needs a larger disk"
	}
	return "A larger quota needs more disk space, or a restart with --quota-backend-bytes"
}

// Advice is the advice for an alarm.
type Advice struct {
	// Text has a line each for the cause, the way back to writes, and the way to keep them.
	Text string
	// Remedy has the steps of the way back to writes, if an operator can begin with them now.
	Remedy []*upkeeppb.RemedyStep
}

// Advise returns the advice for the alarm.
func (a Alarm) Advise() Advice {
	if a.DiskFull {
		return Advice{Text: a.diskText()}
	}
	var lines []string
	add := func(head, text string) {
		if text != "" {
			lines = append(lines, head+": "+text+".")
		}
	}
	v, r := a.verdict(), relief{}
	if v.State == room.Full {
		add("Cause", a.causeText())
		r = a.relieve()
	}
	automatic := a.recovers() && !a.Paused && a.Obstacle == "" && (v.State != room.Full || v.Fits)
	r.compact = r.compact && !automatic
	p := a.prevent(r)
	if !automatic && !a.OnlyFlags { // otherwise a new setting has to wait for a restart of each member
		r, p = a.spareHistory(r, p)
	}
	first := room.Change{Quota: r.quota, Retention: r.retention}
	if a.MemberDown { // only with automatic recovery do the others continue without it
		first.Recover, p.Recover = p.Recover, false
	}
	if a.OnlyFlags && r.quota > 0 && !automatic { // one restart is enough
		first, p.done = room.Change{Quota: max(r.quota, p.Quota), Retention: p.Retention}, true
	}
	add("The recovery has to wait", a.Obstacle)
	const again = "To accept writes again"
	var remedy []*upkeeppb.RemedyStep
	switch {
	case automatic:
		p.Quota = max(p.Quota, r.quota)
		add(again, "the cluster recovers automatically; "+cmdline.Ctl("maintenance plan")+" shows the steps")
	case v.State == room.Full && v.Step == room.DeleteKeys && r.quota == 0:
		add(again, fmt.Sprintf("%s, and look at the status again. Even without its history, %s needs about %s. %s",
			a.deletion(), a.Name, bytesize.Text(v.Size), a.noLargerLimit()))
		return Advice{Text: strings.Join(lines, "\n")}
	case a.recovers() && !a.Paused && a.FitsIn > 0:
		remedy = a.reliefSteps(r, first)
		add(again, fmt.Sprintf("the cluster recovers automatically in about %v, when enough history has expired. "+
			"If you cannot wait, %s", a.FitsIn, a.reliefText(r, first)))
	default:
		remedy = a.reliefSteps(r, first)
		add(again, a.reliefText(r, first))
	}
	if a.Quota > 0 {
		add("To prevent the next alarm", a.preventionText(nil, p))
	}
	if a.Obstacle != "" {
		remedy = nil
	}
	return Advice{Text: strings.Join(lines, "\n"), Remedy: remedy}
}

// diskText is the text for a full disk. Other files may be the cause, so the step that loses nothing comes first, and
// the database is mentioned only if it can give enough back.
func (a Alarm) diskText() string {
	v := a.verdict()
	again := fmt.Sprintf("To accept writes again: free space on the disk of %s, or enlarge it.", a.Name)
	needsCopy := a.Quota > 0 && a.File >= a.Quota
	if a.Stalled || a.Account == nil || !a.DiskTakesWrites(0) || (needsCopy && !a.DiskHolds(v.Size)) {
		return again
	}
	a.Situation = a.AtLimit()
	r := relief{compact: v.Step >= room.DropHistory}
	lost := a.lost(r)
	var steps []string
	if lost > 0 {
		steps = append(steps, compaction(lost))
	}
	switch {
	case !a.DiskHolds(v.Size): // the free pages end the alarm
	case a.MemberDown:
		steps = append(steps, "defragment each member that runs")
	default:
		steps = append(steps, cmdline.Ctl("defrag --cluster"))
	}
	cause := "Cause: " + a.causeText() + ".\n"
	switch {
	case v.Step == room.DeleteKeys:
		return fmt.Sprintf("%s%s If you cannot, %s, and look at the status again.", cause, again, a.deletion())
	case len(steps) == 0: // the history that has to go is compacted, but not deleted yet
		return "To accept writes again: wait until the running compaction has freed its pages. " +
			"The alarm then ends by itself."
	case a.recovers() && !a.Paused && a.FitsIn > 0:
		again += fmt.Sprintf(" In about %v, enough history has also expired for the cluster to recover.", a.FitsIn)
	}
	return fmt.Sprintf("%s%s If you cannot, %s. This gives up %s.\nTo prevent the next alarm: %s.",
		cause, again, stepsText(steps), a.lossText(lost), a.preventionText(nil, a.prevent(r)))
}

// Warning returns the advice for a file that is not full yet, as sentences without the last period.
func (s Situation) Warning() string {
	packed, grows := s.Packed[room.Defragment], s.MoreData+s.MoreHistory > 0
	if !grows && s.File-s.Account.GetFree()-packed > s.File/5 && !room.Crowded(packed, s.Quota) {
		return "Much of its file is unused space inside pages: defragment it with " + cmdline.Ctl("defrag --cluster") +
			", which leaves about " + bytesize.Text(packed)
	}
	r := s.relieve()
	p := s.prevent(r)
	if !s.prevent(relief{}).tooFast { // otherwise only the compaction prevents the alarm
		r, p = s.quotaFirst(r, p)
	}
	p.Quota = max(p.Quota, r.quota)
	const head = "To prevent an alarm: "
	switch {
	case r.compact:
		return head + s.preventionText([]string{compaction(s.Revision)}, p) +
			". The compaction gives up " + s.lossText(s.Revision)
	case p.Quota == 0 && !room.Idle(s.data()+s.MoreData, s.Quota):
		return head + s.deletion() + ", and compact. " + s.noLargerLimit()
	case p.Quota == 0 && p.Retention == 0 && !p.tooFast: // the forecast knows better than the rules, such as of a peak
		p.Quota = s.doubled()
	}
	if p.Change == (room.Change{}) && !p.tooFast {
		return s.noLargerLimit()
	}
	return head + s.preventionText(nil, p)
}

// CompactionIn returns the revision at which a text with the result of Warning advises a compaction, or 0.
func (s Situation) CompactionIn(text string) int64 {
	if strings.Contains(text, compaction(s.Revision)) {
		return s.Revision
	}
	return 0
}

// RaiseQuota returns the advice to set a quota that holds a file.
func (l Limits) RaiseQuota(fileBytes int64) string {
	quota := quotaFor(fileBytes, l.MostQuota)
	if quota == 0 || l.OnlyFlags {
		return "raise --quota-backend-bytes"
	}
	return "raise the quota with " + room.Change{Quota: quota}.Command()
}

// reliefText names the steps that end the alarm, and their effect.
func (a Alarm) reliefText(r relief, first room.Change) string {
	var steps []string
	for _, step := range a.reliefSteps(r, first) {
		steps = append(steps, step.Text)
	}
	loss := a.lossText(a.lost(r))
	if r.retention > 0 {
		loss = "the history that is older than " + room.TimeText(r.retention) + ", now and from then on"
	}
	text := stepsText(steps) + ". This gives up " + loss
	if a.copies(r) && !a.Uncounted && r.retention == 0 {
		text += ", and leaves a file of about " + bytesize.Text(a.sizeAfter(r))
	}
	if first.Recover {
		text += ". With automatic recovery, the others do not wait for a member that is down"
	}
	return text
}

// lossText names the history that a compaction at a revision gives up. 0 stands for no compaction.
func (s Situation) lossText(rev int64) string {
	switch {
	case rev == 0:
		return "no history"
	case rev == s.Revision && retentionForBackups(s.Policy) > 0:
		return fmt.Sprintf("the history before revision %d, even if no incremental backup has it yet", rev)
	}
	return fmt.Sprintf("the history before revision %d", rev)
}

// preventionText appends a prevention to earlier steps, and says how far it can be trusted.
func (s Situation) preventionText(steps []string, p prevention) string {
	var sentences []string
	say := func(format string, args ...any) { sentences = append(sentences, fmt.Sprintf(format, args...)) }
	switch steps = s.withChange(steps, p.Change); {
	case p.done:
		say("keep these flags")
	case len(steps) > 0:
		say("%s", stepsText(steps))
	case p.tooFast || s.mostlyData():
		say("find out what fills the database")
	case s.OnDisk() && !s.retentionFits():
		say("enlarge the disk, or keep less history")
	default:
		say("no other setting has to change for now")
	}
	if p.Retention > 0 {
		why := ""
		if p.Retention == retentionForBackups(s.Policy) {
			why = ", which is the least that incremental backups need"
		}
		say("From then on, this gives up the history that is older than %s%s", room.TimeText(p.Retention), why)
	}
	if p.Recover && s.shortens() {
		say("Near the quota, this gives up the history that is older than %s", room.TimeText(s.MinRetention))
	}
	rate, kept := bytesize.Text(int64(max(s.rate(), 1)))+"/s", room.TimeText(p.kept)
	switch {
	case p.tooFast && s.OnDisk():
		say("Clients wrote %s. If they continue, the disk does not hold the history of %s: %s", rate, kept, findWriter)
	case p.tooFast:
		say("Clients wrote %s. If they continue, no quota up to %s holds the history of %s: %s",
			rate, bytesize.Text(max(s.Quota, s.mostForRate())), kept, findWriter)
		if s.MostQuota < mostQuotaForRate {
			say("%s", s.noLargerLimit())
		}
	case s.rate() > 0 && p.kept > 0:
		say("The history of %s then fits at the recent rate of writes, %s", kept, rate)
	case !s.retentionFits() || s.mostlyData():
		say("It is not known yet whether future history fits, so look at the status again later")
	}
	switch largest, _ := s.largestContent(); {
	case largest == leases:
		say("No setting helps if the leases keep growing: %s lists them", cmdline.Ctl("inspect leases"))
	case s.data()+s.MoreData > min(s.File, s.Quota)/8:
		say("No setting helps if the data keeps growing: %s shows where it is", cmdline.Ctl("inspect usage"))
	}
	return strings.Join(sentences, ". ")
}

// deletion names the step that makes the data smaller.
func (s Situation) deletion() string {
	if largest, _ := s.largestContent(); largest == leases {
		return "revoke some of the leases that " + cmdline.Ctl("inspect leases") + " lists"
	}
	return "delete keys"
}

// withChange appends the step that makes a change, unless it is empty.
func (l Limits) withChange(steps []string, c room.Change) []string {
	switch {
	case c == room.Change{}:
		return steps
	case l.OnlyFlags:
		return append(steps, "restart each member with "+c.Flags())
	}
	return append(steps, c.Command())
}

func compaction(rev int64) string { return cmdline.Ctl("compaction", fmt.Sprint(rev)) }

// stepsText joins steps, each of which is a command in backquotes or begins with a verb.
func stepsText(steps []string) string {
	words, afterCommand := make([]string, len(steps)), false
	for i, step := range steps {
		command := strings.HasPrefix(step, "`")
		if command && !afterCommand {
			step = "run " + step
		}
		words[i], afterCommand = step, command
	}
	return strings.Join(words, ", then ")
}
