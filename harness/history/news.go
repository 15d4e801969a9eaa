package history

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
)

// Report is an event of the cluster, as one sentence for a user who watches it.
type Report struct {
	Text string
	// Frequent is set for a compaction. With a fast clock, there is one every few seconds.
	Frequent bool
	// Minor is set for a compaction that has deleted nothing. It matters only to a user who has asked for it.
	Minor bool
	// Verb is the command that can cause this event, or "".
	Verb string
}

// ReportedVerbs are the values of Report.Verb.
var ReportedVerbs = []string{"lead", "compact", "defrag", "alarm", "disarm"}

// News reports elections, alarms and maintenance as they happen. Its methods do nothing if it is nil.
type News struct {
	// Tell receives the reports, one at a time.
	Tell func(Report)

	mu     sync.Mutex
	leader string    // the member that was elected last
	lost   time.Time // since when it cannot lead; zero if nothing is known against it
	waits  string    // the reason for which defragmentations were last reported to wait
}

// Lose notes that a member has ended or cannot reach the others. If it leads, the wait for a new leader begins.
func (n *News) Lose(member string) {
	n.about(member, func() {
		if n.lost.IsZero() {
			n.lost = time.Now()
		}
	})
}

// Regain notes that a member may have returned before the others have missed it.
func (n *News) Regain(member string) { n.about(member, func() { n.lost = time.Time{} }) }

func (n *News) resigned(member string) {
	n.Lose(member)
	n.about(member, func() { n.Tell(Report{Text: member + " no longer leads."}) })
}

// about calls f with the lock, if the member was elected last.
func (n *News) about(member string, f func()) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if member == n.leader {
		f()
	}
}

func (n *News) elected(member string, term any) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	after := ""
	if waited := time.Since(n.lost); !n.lost.IsZero() && waited >= 50*time.Millisecond {
		after = fmt.Sprintf(", after %.1f s", waited.Seconds())
	}
	n.leader, n.lost = member, time.Time{}
	n.Tell(Report{Verb: "lead", Text: fmt.Sprintf("%s leads now (term %v%s).", member, term, after)})
}

// logged reports a log line whose message is in loggedEvents.
func (n *News) logged(member, message string, f logFields) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	r := Report{Text: ownEvent(member, message, f)}
	switch reason := f.text("reason"); {
	case message == "finished defragmenting directory":
		r.Verb, n.waits = "defrag", ""
	case message == waitingMessage && f.text("kind") == "DEFRAG" && reason != n.waits: // one line for each member
		r.Text, n.waits = "Defragmentation waits until all members are healthy: "+reason+".", reason
	}
	if r.Text == "" && member == n.leader { // all members log these, and one that starts may repeat old ones
		r = sharedEvent(message, f)
	}
	if r.Text != "" {
		n.Tell(r)
	}
}

// ownEvent describes an event that concerns only the member that has logged it. It returns "" for other lines.
func ownEvent(member, message string, f logFields) string {
	switch message {
	case "finished defragmenting directory":
		if f["size-bytes-before"] == nil { // etcd
			return fmt.Sprintf("%s was defragmented, to %s.", member, f.size("current-db-size-bytes"))
		}
		return fmt.Sprintf("%s was defragmented, from %s to %s.",
			member, f.size("size-bytes-before"), f.size("size-bytes-after"))
	case "maintenance task ended":
		kind, result := strings.ToLower(f.text("kind")), strings.ToLower(f.text("result"))
		if result == "done" && (kind == "check" || kind == "defrag") {
			return ""
		}
		outcome := strings.TrimSuffix(result+"; "+f.text("message"), "; ")
		return fmt.Sprintf("%s has ended the task %s: %s.", member, kind, strings.TrimSuffix(outcome, "."))
	}
	return ""
}

// sharedEvent describes a change of the replicated state. It returns a report without a text for other lines.
func sharedEvent(message string, f logFields) (r Report) {
	alarm := "The alarm " + f.text("alarm")
	if member := cmp.Or(f.text("member-name"), f.text("member-id", "from")); member != "" {
		alarm += " of " + member
	}
	switch message {
	case "finished scheduled compaction":
		r.Verb, r.Frequent = "compact", true
		r.Text = "The history was compacted at revision " + f.text("compact-revision") + "."
		var deleted int
		if _, err := fmt.Sscan(f.text("number-of-keys-compacted"), &deleted); err == nil {
			r.Minor = deleted == 0
			r.Text = fmt.Sprintf("The compaction at revision %s has deleted %s.",
				f.text("compact-revision"), english.Plural(deleted, "old change", ""))
		}
	case "alarm raised":
		r.Verb = "alarm"
		if r.Text = alarm + " is raised. maintenance status says what to do."; f.text("alarm") == "NOSPACE" {
			// The log does not say whether the user has to do this, or the automatic recovery.
			r.Text = alarm + " is raised. Puts fail until the cluster is compacted, defragmented and disarmed."
		}
	case "alarm disarmed":
		r.Verb, r.Text = "disarm", alarm+" is cleared."
	case "restored a snapshot":
		if f["revision"] != nil {
			r.Text = "The cluster was restored. Its revision is " + f.text("revision") + "."
		}
	}
	return r
}
