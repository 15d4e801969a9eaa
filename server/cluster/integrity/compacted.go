package integrity

import (
	"context"
	"errors"
	"slices"
)

// Hashes with different compacted revisions cannot be compared. Usually a member only lags. But members that have
// applied the same compactions must have the same compacted revision, so any other is a difference by itself.

// progress is a Cluster that knows how much of the log its members have applied.
type progress interface {
	// CompactRevision returns the compacted revision of this member.
	CompactRevision() int64
	// CaughtUp returns the IDs of the members that are known to have applied all entries that were committed before the
	// call.
	CaughtUp(ctx context.Context) []uint64
}

var errMayLag = errors.New("it may not have applied the last compaction")

// compareCompacted compares the compacted revisions, after a comparison of the hashes that was incomplete. A difference
// must show twice, because a member that has caught up may crash, and answer while it applies its log again.
func compareCompacted(ctx context.Context, cluster Cluster, hashes Verdict) (v Verdict) {
	for range 2 {
		if v = judgeCompacted(askCaughtUp(ctx, cluster, hashes)); v.Equal() {
			break
		}
	}
	return v
}

// askCaughtUp returns an answer for each member, which is an error unless the member has applied the same compactions
// as this one. It returns nil if the answers could show nothing new.
func askCaughtUp(ctx context.Context, cluster Cluster, hashes Verdict) []Answer {
	p, ok := cluster.(progress)
	if !ok {
		return nil
	}
	compacted := p.CompactRevision()
	caughtUp := p.CaughtUp(ctx)
	unexplained := func(a Answer) bool {
		return slices.Contains(caughtUp, a.Member.ID) && !slices.Contains(hashes.Healthy, a.Member)
	}
	if !slices.ContainsFunc(hashes.Answers, unexplained) {
		return nil
	}
	answers := ask(ctx, cluster, 0) // for another revision, a member may return the hash from before a compaction
	if _, err := cluster.Current(ctx); err != nil || p.CompactRevision() != compacted {
		return nil // some answers may include a further compaction
	}
	for i, a := range answers {
		if a.Err == nil && !slices.Contains(caughtUp, a.Member.ID) {
			answers[i].Err = errMayLag
		}
	}
	return answers
}

// judgeCompacted is like Judge, but compares only the compacted revisions.
func judgeCompacted(answers []Answer) Verdict {
	v, groups := Verdict{Answers: answers}, map[content][]Participant{}
	for _, a := range answers {
		if a.Err == nil && !a.Short {
			v.Compared++
			key := content{compacted: max(a.CompactRevision, 0)} // a compaction at 0 is as good as none
			groups[key] = append(groups[key], a.Member)
		}
	}
	return v.decide(groups)
}
