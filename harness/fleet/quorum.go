package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Running returns the members that are running and not paused.
func (f *Fleet) Running() []*Member {
	return slices.DeleteFunc(f.All(), func(m *Member) bool { return m.MustRun() != nil })
}

// Connected returns the members that are running and not cut off.
func (f *Fleet) Connected() []*Member {
	return slices.DeleteFunc(f.Running(), f.CutOff)
}

// CutOff reports whether a cut separates a member from others. It has no effect on the only member.
func (f *Fleet) CutOff(m *Member) bool { return m.cut.Load() && len(f.All()) > 1 }

// missing describes those of the given members that are stopped, paused or cut off.
func (f *Fleet) missing(members []*Member) (out []string) {
	for _, m := range members {
		switch {
		case !m.Runs():
			out = append(out, m.Name+" is stopped")
		case m.paused.Load():
			out = append(out, m.Name+" is paused")
		case f.CutOff(m):
			out = append(out, m.Name+" is cut off")
		}
	}
	return out
}

// Majority returns an error that names the missing voters if the others are no majority.
func (f *Fleet) Majority(ctx context.Context) error {
	if len(f.missing(f.All())) == 0 {
		return nil
	}
	voters := f.voters(ctx)
	if missing := f.missing(voters); len(voters)-len(missing) <= len(voters)/2 {
		return fmt.Errorf("the cluster has no quorum: %s; bring them back with start, resume or join",
			strings.Join(missing, ", "))
	}
	return nil
}

// voters returns the members that vote, or all members if none of them has answered yet.
func (f *Fleet) voters(ctx context.Context) []*Member {
	// Clients can remove and promote members, too. So the member that has applied the most entries says who votes.
	var latest View
	for _, m := range f.Running() {
		v := m.Glance(ctx)
		if last := m.lastView.Load(); v.ID == 0 && last != nil { // a process that is starting, or slow
			v = *last
		}
		if v.Applied > latest.Applied && v.Voters != nil {
			latest = v
		}
	}
	return slices.DeleteFunc(f.All(), func(m *Member) bool {
		return latest.Voters != nil && !slices.Contains(latest.Voters, m.Place().PeerURL)
	})
}

// Client returns the client of the member that is most likely to answer.
func (f *Fleet) Client() *clientv3.Client { return f.ClientBesides(nil) }

// ClientBesides is like Client, but avoids one member if another one is connected.
func (f *Fleet) ClientBesides(avoided *Member) *clientv3.Client {
	others := slices.DeleteFunc(f.Connected(), func(m *Member) bool { return m == avoided || m.Blocked() })
	if i := slices.IndexFunc(others, (*Member).HasStarted); i >= 0 {
		return others[i].Client()
	}
	return slices.Concat(others, f.Running(), f.All())[0].Client()
}

// Wait blocks until condition returns true. If that takes longer than f.Patience, it returns an error that describes
// the problem. It returns ErrNoPassword at once if the members refuse the calls of condition.
func (f *Fleet) Wait(ctx context.Context, problem string, condition func() bool) error {
	refusal := f.Root.Watch()
	err := WaitFor(ctx, f.Patience, problem, func() bool { return condition() || refusal() != nil })
	return cmp.Or(refusal(), err)
}

// WaitFor blocks until condition returns true. After limit, it returns an error that describes the problem.
func WaitFor(ctx context.Context, limit time.Duration, problem string, condition func() bool) error {
	for begin := time.Now(); !condition(); {
		if time.Since(begin) > limit {
			return fmt.Errorf("%s after %v", problem, limit)
		}
		if routine.Sleep(ctx, 10*time.Millisecond+min(time.Since(begin)/20, 100*time.Millisecond)) != nil {
			return ctx.Err()
		}
	}
	return nil
}

// AgreedLeader returns the connected member that all connected members follow, or nil. Without a majority, a leader
// does not count: it has only not noticed yet that it must resign.
func (f *Fleet) AgreedLeader(ctx context.Context) (leader *Member) {
	if f.Majority(ctx) != nil {
		return nil
	}
	var id uint64
	for _, m := range f.Connected() {
		v := m.Glance(ctx)
		if v.Leader == 0 || id != 0 && v.Leader != id {
			return nil
		}
		if id = v.Leader; id == v.ID {
			leader = m
		}
	}
	return leader
}

// Leader waits for a leader and returns it.
func (f *Fleet) Leader(ctx context.Context) (leader *Member, err error) {
	err = f.Wait(ctx, "there is still no leader", func() bool { leader = f.AgreedLeader(ctx); return leader != nil })
	return leader, err
}

// LeaderOfMajority is like Leader, but returns an error at once if a majority is missing.
func (f *Fleet) LeaderOfMajority(ctx context.Context) (*Member, error) {
	if err := f.Majority(ctx); err != nil {
		return nil, err
	}
	return f.Leader(ctx)
}
