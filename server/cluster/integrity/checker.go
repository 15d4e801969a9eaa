package integrity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// ErrNotComparable means that the members have different compacted revisions, or that some did not answer.
var ErrNotComparable = errors.New("integrity: the members' histories cannot be compared at the moment")

// ErrHealing is the answer of a member that knows of its damage, and rebuilds itself.
var ErrHealing = errors.New("its database is damaged, and it rebuilds itself")

// ErrDamaged is the answer of a member that knows of its damage, and waits for an operator.
var ErrDamaged = errors.New("its database is damaged")

const (
	// A comparison is repeated compareTries times, with pauses of compareRetry, because members may apply a compaction at different times.
	compareTries = 5
	compareRetry = 500 * time.Millisecond
)

// Cluster provides the state of the cluster, and calls to its members. Its methods must be safe for concurrent use.
type Cluster interface {
	IsLeader() bool
	// LeaderChanged returns a channel that is closed at the next change of leader.
	LeaderChanged() <-chan struct{}
	// Current returns the latest revision of the cluster, after this member has applied it.
	Current(ctx context.Context) (int64, error)
	// Members returns all members, including learners and this one.
	Members() []Participant
	// Hash returns the HashKV of one member, which may be this one, up to rev.
	Hash(ctx context.Context, member Participant, rev int64) Answer
	// CompactionHashes returns the hashes that this member has computed during its latest compactions, oldest first.
	CompactionHashes() []Hash
	// RaiseCorrupt raises a CORRUPT alarm for a member through the log. member is 0 if it is unknown which member is wrong.
	RaiseCorrupt(ctx context.Context, member uint64) error
}

// healer is a Cluster whose members may be able to rebuild themselves.
type healer interface {
	// Heal informs a member that it differs from the majority, and reports whether it rebuilds itself.
	Heal(ctx context.Context, m Participant) bool
}

// Config contains the settings of a Checker. An interval of 0 disables the check.
type Config struct {
	// Interval is the time between two comparisons at the current revision.
	Interval time.Duration
	// CompactionInterval is the time between two comparisons of the hashes that members compute during compactions.
	CompactionInterval time.Duration
	Logger             *zap.Logger
}

// Checker compares the members periodically. It runs on every member, but only the leader compares.
type Checker struct {
	cluster Cluster
	config  Config
	loops   routine.Loop
	// checkedUpTo is the revision of the latest compaction whose hashes were compared. Only compareCompactions uses it.
	checkedUpTo int64
}

// StartChecker starts a Checker. The caller must close it.
func StartChecker(cluster Cluster, config Config) *Checker {
	if config.Logger == nil {
		config.Logger = zap.NewNop()
	}
	c := &Checker{cluster: cluster, config: config}
	c.loops.Start(
		func(ctx context.Context) { c.every(ctx, config.Interval, c.compareNow) },
		func(ctx context.Context) { c.every(ctx, config.CompactionInterval, c.compareCompactions) },
	)
	return c
}

// Close stops the Checker, and waits for a running check to end.
func (c *Checker) Close() { c.loops.Stop() }

// every calls step once per interval while this member is the leader. It returns at once if the interval is 0.
func (c *Checker) every(ctx context.Context, interval time.Duration, step func(context.Context) error) {
	if interval <= 0 {
		return
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for routine.Await(ctx, ticker.C) == nil {
		if !c.cluster.IsLeader() {
			continue
		}
		if err := step(ctx); err != nil && ctx.Err() == nil {
			c.config.Logger.Warn("corruption check failed, will try again", zap.Error(err), zap.Duration("in", interval))
		}
	}
}

func (c *Checker) compareNow(ctx context.Context) error {
	v, err := Compare(ctx, c.cluster)
	switch {
	case err != nil && !errors.Is(err, ErrNotComparable):
		return err
	case !v.Equal() || v.Compared+v.healing() == len(v.Answers):
		return Report(ctx, c.cluster, v, c.config.Logger)
	}
	if compacted := compareCompacted(ctx, c.cluster, v); !compacted.Equal() {
		return Report(ctx, c.cluster, compacted, c.config.Logger)
	}
	return fmt.Errorf("%w: %s", ErrNotComparable, v.Detail())
}

// compareCompactions compares the hashes of the latest compaction whose hash all members still have. It skips compactions that were already
// compared.
func (c *Checker) compareCompactions(ctx context.Context) error {
	defer c.config.Logger.Info("finished compaction hash check") // etcd's text
	for _, own := range slices.Backward(c.cluster.CompactionHashes()) {
		if own.Revision <= c.checkedUpTo {
			return nil
		}
		answers := ask(ctx, c.cluster, own.Revision)
		for i := range answers {
			// A member that was restarted no longer has the hash. This is not an error.
			if answers[i].Short || answers[i].CompactRevision != own.CompactRevision {
				answers[i].Err, answers[i].Short = errors.Join(answers[i].Err, ErrNotComparable), false
			}
		}
		v := Judge(answers)
		if !v.Equal() {
			c.checkedUpTo = own.Revision
			return Report(ctx, c.cluster, v, c.config.Logger)
		}
		if v.Complete() {
			c.checkedUpTo = own.Revision
			c.config.Logger.Info("compared the hashes of a compaction", zap.Int64("revision", own.Revision),
				zap.Uint32("hash", own.Sum), zap.Int("members", v.Compared))
			return nil
		}
	}
	return nil
}

// Compare compares the histories of all members up to the current revision. If there are differences, it repeats the comparison a few
// times, because a compaction may be the cause. Members apply it at different times, and their compacted revisions differ in the meantime.
// Their hashes may differ too: the hash of a store without keys, as etcd defines it, includes data that a running compaction has yet to
// delete.
func Compare(ctx context.Context, cluster Cluster) (Verdict, error) {
	for try := 1; ; try++ {
		rev, err := cluster.Current(ctx)
		if err != nil {
			return Verdict{}, err
		}
		v := Judge(renew(ctx, cluster, rev, ask(ctx, cluster, rev)))
		switch {
		case v.Equal() && v.Compared+v.healing() == len(v.Answers):
			return v, nil
		case try == compareTries && v.Compared > 1:
			return v, nil // the verdict shows which members did not answer
		case try == compareTries:
			return v, fmt.Errorf("%w: %s", ErrNotComparable, v.Detail())
		}
		if routine.Sleep(ctx, compareRetry) != nil {
			return v, ctx.Err()
		}
	}
}

// renew makes the answers of an idle cluster comparable if it is compacted at its current revision, rev. Members return
// the hash from before that compaction, unless they have restarted since. A request for revision 0 yields a new hash.
func renew(ctx context.Context, cluster Cluster, rev int64, answers []Answer) []Answer {
	isNew := func(a Answer) bool { return a.Err == nil && a.Revision == rev && a.CompactRevision == rev }
	if !slices.ContainsFunc(answers, isNew) {
		return answers
	}
	for i, a := range answers {
		if a.Err != nil || a.Short || isNew(a) {
			continue
		}
		if again := cluster.Hash(ctx, a.Member, 0); isNew(again) {
			answers[i] = again
		}
	}
	return answers
}

// ask requests the hashes of all members in parallel, and returns their answers.
func ask(ctx context.Context, cluster Cluster, rev int64) []Answer {
	members := cluster.Members()
	answers := make([]Answer, len(members))
	var asked sync.WaitGroup
	for i, m := range members {
		asked.Go(func() { answers[i] = cluster.Hash(ctx, m, rev) })
	}
	asked.Wait()
	return answers
}

// Report does nothing if the members agree. Otherwise it raises a CORRUPT alarm for each member that differs from
// the majority and does not rebuild itself. In a tie, it raises the alarm for member 0.
func Report(ctx context.Context, cluster Cluster, v Verdict, logger *zap.Logger) error {
	if v.Equal() {
		return nil
	}
	if v.Tie {
		logger.Error("members differ and no hash has a majority; raising the CORRUPT alarm without naming a member",
			zap.String("answers", v.Detail()))
		return cluster.RaiseCorrupt(ctx, 0)
	}
	var errs []error
	for _, m := range v.Differing {
		if h, ok := cluster.(healer); ok && h.Heal(ctx, m) {
			logger.Error("a member differs from the majority, and rebuilds itself",
				zap.Stringer("member", m), zap.String("answers", v.Detail()))
			continue
		}
		logger.Error("a member differs from the majority; raising the CORRUPT alarm for it",
			zap.Stringer("member", m), zap.String("answers", v.Detail()))
		errs = append(errs, cluster.RaiseCorrupt(ctx, m.ID))
	}
	return errors.Join(errs...)
}

// Search returns the first revision at which the histories of two members differ. The histories must differ at rev. If they already differ
// at the compacted revision, Search returns 0, because the revision of the first difference is no longer available.
func Search(ctx context.Context, cluster Cluster, healthy, differing Participant, rev int64) (at int64, err error) {
	differ := func(r int64) (bool, int64, error) {
		a, b := cluster.Hash(ctx, healthy, r), cluster.Hash(ctx, differing, r)
		switch {
		case a.Err != nil || b.Err != nil:
			return false, 0, errors.Join(a.Err, b.Err)
		case !a.Short && !b.Short && a.CompactRevision != b.CompactRevision:
			return false, 0, ErrNotComparable
		}
		return !a.SameSum(b) || a.Short != b.Short, a.CompactRevision, nil
	}
	different, compacted, err := differ(rev)
	if err != nil || !different {
		return 0, err
	}
	// The search needs a revision at which the histories are still equal. Check the compacted revision, which is the lowest one that can be
	// compared.
	low := max(compacted, 1)
	if different, _, err = differ(low); err != nil || different {
		return 0, err
	}
	for high := rev; ; {
		if high-low == 1 {
			return high, nil
		}
		middle := low + (high-low)/2
		if different, _, err = differ(middle); err != nil {
			return 0, err
		}
		if different {
			high = middle
		} else {
			low = middle
		}
	}
}
