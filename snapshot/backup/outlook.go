package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

// Outlook says what a cluster can expect from a restore, as far as a listing of its repository shows that.
type Outlook struct {
	// Problem says why a restore without further flags would fail, ask, or return the data of another cluster, and what
	// to do about it. It is "" if the restore would return the newest backup of this cluster.
	Problem string `json:"problem,omitempty"`
	// From is the earliest time that can be restored. It is zero if there is none.
	From time.Time `json:"from,omitzero"`
	// Gaps is the number of later periods whose revisions were compacted, and are in no backup. The last one ends at
	// GaplessFrom.
	Gaps        int       `json:"gaps,omitempty"`
	GaplessFrom time.Time `json:"gaplessFrom,omitzero"`
	// OtherBytes is the size of the backups that other clusters have written.
	OtherBytes int64 `json:"otherBytes,omitempty"`
	// Surplus has the names of the oldest succeeded branches that no retention covers, separated by spaces. The last of
	// their backups was taken at SurplusUntil.
	Surplus      string    `json:"surplus,omitempty"`
	SurplusUntil time.Time `json:"surplusUntil,omitzero"`
}

// Outlook returns the outlook of the cluster that writes the branch with the given name.
func (r *Repository) Outlook(ctx context.Context, branch string) (o Outlook) {
	const fails = "a restore from %s would fail: %s"
	cure := "; take a new backup with " + cmdline.Ctl("backup run --full")
	inventory, err := r.List(context.WithValue(ctx, clockKey{}, nil)) // a restore does not have the cluster's clock
	if err != nil {
		return Outlook{Problem: fmt.Sprintf(fails, r.Location(), err)}
	}
	t := inventory.tree()
	own := t.named(branch)
	if own == nil {
		return Outlook{Problem: fmt.Sprintf(fails, r.Location(), "it has no backup of this cluster"+cure)}
	}
	l := newLine(inventory, t, own, Target{}, r.Location())
	switch {
	case !t.isNewest(own):
		o.Problem = l.rivalry()
	case l.newest(Target{}) == nil:
		problems := l.problems()
		o.Problem = fmt.Sprintf(fails, l.place, strings.Join(problems[max(0, len(problems)-maxProblems):], "; ")+cure+
			", and repair or delete any manifest that cannot be read")
	default:
		o.Surplus, o.SurplusUntil = t.surplus(own, inventory.retentionTime(ctx))
	}
	l.measure(&o)
	for _, b := range t {
		if f, _ := own.fork(b.Name); b != own && !f.Own {
			for _, m := range b.backups {
				o.OtherBytes += m.Object.SizeBytes
			}
		}
	}
	return o
}

// These limit the length of an Outlook, which a cluster keeps in its replicated state.
const maxProblems, maxSurplus = 3, 10

// surplus returns Outlook.Surplus and its time. During the grace period, it spares the branch that own was restored
// from, and the one that it has replaced: their cluster may still be the one that matters.
func (t tree) surplus(own *listedBranch, now time.Time) (names string, until time.Time) {
	var origin, replaced *listedBranch
	if !own.isPastGrace(now) {
		for _, b := range t[:slices.Index(t, own)] {
			if replaced = b; own.descendsFrom(b.Name) {
				origin = b
			}
		}
	}
	owned, tips := t.owned(own, now), t.tips()
	var labels []string
	for _, b := range t.readable() {
		spared := b == origin || b == replaced || slices.Contains(tips, b)
		if !spared && !slices.Contains(owned, b.head) && len(labels) < maxSurplus {
			labels, until = append(labels, b.label()), later(until, b.head.TakenAt)
		}
	}
	return strings.Join(labels, " "), until
}

// DropAdvice returns the commands that remove the surplus from the repository at a location, or "" if there is none.
func (o Outlook) DropAdvice(location string) string {
	var commands []string
	for name := range strings.FieldsSeq(o.Surplus) {
		commands = append(commands, cmdline.Ctl("backup drop --repository", location, name))
	}
	if commands == nil {
		return ""
	}
	return fmt.Sprintf("at the last backup, the repository had branches of former clusters that no limit covers. If "+
		"you no longer need them, run %s. This gives up their states up to %s, including any writes that a recovery "+
		"has left behind", strings.Join(commands, ", "), o.SurplusUntil.UTC().Format(time.RFC3339))
}

// rivalry returns the problem of a cluster whose branch is not the newest one.
func (l *line) rivalry() string {
	effect := "would not take the backups of this cluster"
	var others []string
	for _, b := range l.tree.offered() {
		if b == l.branch {
			effect = "would ask which cluster is meant"
		} else {
			others = append(others, b.describe())
		}
	}
	return fmt.Sprintf("a restore from %s %s: this cluster writes branch %s, but there is also %s. Stop the cluster "+
		"that does not belong there, or give it another repository. Then run %s "+
		"with its branch, and %s",
		l.place, effect, l.branch.label(), strings.Join(others, " and "),
		cmdline.Ctl("backup drop --repository", l.place), cmdline.Ctl("backup run"))
}

// measure sets the fields that say how far back the line reaches.
func (l *line) measure(o *Outlook) {
	var held int64
	for _, s := range l.stretches {
		for n, m := range s.backups {
			if !l.isWhole(m) {
				continue
			}
			if o.From.IsZero() {
				o.From = m.firstTime()
			} else if n > 0 && m.FromRevision > held+1 { // between two branches, a restore may have bumped the revision
				o.Gaps, o.GaplessFrom = o.Gaps+1, m.firstTime()
			}
			held = m.ToRevision
		}
	}
}
