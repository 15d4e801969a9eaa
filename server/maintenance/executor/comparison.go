package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/integrity"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/digest"
)

// comparison is the result of comparing all that the members have applied.
type comparison struct {
	// Verdict is that about the histories, but Differing and Tie also cover the other parts.
	integrity.Verdict
	histories integrity.Verdict
	doubtful  bool // there is a majority, but it counts as a tie; see package integrity

	parts      map[uint64][]string // the other parts in which each member differs; member 0 stands for a tie
	missing    []string            // says which members could not be compared
	warnings   []string            // about differences that accuse nobody
	agreements []*schedulepb.Agreement
}

// compare compares the members for a task of the kind CHECK or RECOVER.
func (w *workers) compare(ctx context.Context, task uint64) (*comparison, error) {
	v, err := integrity.Compare(ctx, w.histories)
	if err != nil && !errors.Is(err, integrity.ErrNotComparable) {
		return nil, err
	}
	c := &comparison{Verdict: v, histories: v, parts: map[uint64][]string{}}
	c.Differing = slices.Clone(v.Differing)
	if !v.Complete() {
		c.missing = append(c.missing, v.Detail())
	}
	if w.view.PlainLog() { // the log has no entry for the task
		return c, nil
	}
	digests, members := map[uint64]digest.Digest{}, map[uint64]integrity.Participant{}
	for _, a := range v.Answers {
		members[a.Member.ID] = a.Member
		parts, err := w.histories.digestOf(ctx, a.Member.ID, task)
		if err == nil {
			digests[a.Member.ID] = parts
		} else if a.Err == nil {
			c.missing = append(c.missing, fmt.Sprintf("%s: %s", a.Member, status.Convert(err).Message()))
		}
	}
	var found []digest.Difference
	found, c.agreements = digest.Judge(digests, len(members), maintenance.Agreements(w.schedule.Now()))
	for _, d := range found {
		c.add(d, members)
	}
	var doubted []uint64
	for _, m := range c.Differing {
		doubted = append(doubted, m.ID)
	}
	if len(doubted) > 0 && !integrity.ChooseWitnesses(w.view.Figures(ctx), doubted...).Convincing {
		c.Tie, c.doubtful = true, true
	}
	return c, context.Cause(ctx)
}

func (c *comparison) add(d digest.Difference, members map[uint64]integrity.Participant) {
	switch {
	case len(d.Members) > 0:
	case d.Damage:
		c.Tie, c.parts[0] = true, append(c.parts[0], d.Part)
	default:
		c.warnings = append(c.warnings, fmt.Sprintf("the members differ in their %s, and may always have: to make "+
			"them equal, run %s for all but one", d.Part, cmdline.Ctl("maintenance rebuild MEMBER --from SOURCE")))
	}
	for _, id := range d.Members {
		m := members[id]
		if !d.Damage {
			c.warnings = append(c.warnings, fmt.Sprintf("%s differs from the majority in its %s, and may always have: "+
				"to make it equal, run %s", m, d.Part, cmdline.Ctl("maintenance rebuild", cmdline.Member(m.Name, id))))
			continue
		}
		if c.parts[id] = append(c.parts[id], d.Part); !slices.Contains(c.Differing, m) {
			c.Differing = append(c.Differing, m)
		}
	}
}
