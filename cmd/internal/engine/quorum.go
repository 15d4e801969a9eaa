package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// quorumTimeout is how long commands wait, in virtual time, for something that needs a quorum, such as the election of a leader.
const quorumTimeout = 10 * time.Second

// running returns the members that are running and not paused.
func (c *Cluster) running() []*member {
	return slices.DeleteFunc(c.members(), func(m *member) bool { return c.mustRun(m) != nil })
}

// connected returns the members that are running and not cut off.
func (c *Cluster) connected() []*member {
	return slices.DeleteFunc(c.running(), c.cutOff)
}

// cutOff reports whether a cut separates a member from others. It has no effect on the only member.
func (c *Cluster) cutOff(m *member) bool { return m.cut.Load() && len(c.members()) > 1 }

// missing describes those of the given members that are stopped, paused or cut off.
func (c *Cluster) missing(members []*member) (out []string) {
	for _, m := range members {
		switch {
		case !m.runs():
			out = append(out, m.name+" is stopped")
		case m.paused.Load():
			out = append(out, m.name+" is paused")
		case c.cutOff(m):
			out = append(out, m.name+" is cut off")
		}
	}
	return out
}

// majority returns an error that names the missing voters if the others are no majority.
func (c *Cluster) majority(ctx context.Context) error {
	if len(c.missing(c.members())) == 0 {
		return nil
	}
	voters := c.voters(ctx)
	if missing := c.missing(voters); len(voters)-len(missing) <= len(voters)/2 {
		return verbs.MissingMajority(missing)
	}
	return nil
}

// Majority returns an error that names the missing voters if the others are no majority.
func (c *Cluster) Majority(ctx context.Context) error {
	_, err := c.command(ctx, func(ctx context.Context) (string, error) { return "", c.majority(ctx) })
	return err
}

// voters returns the members that vote, or all members if none of them has answered yet.
func (c *Cluster) voters(ctx context.Context) []*member {
	// Clients can remove and promote members, too. So the member that has applied the most entries says who votes.
	var latest view
	for _, m := range c.running() {
		v := m.glance(ctx)
		if last := m.lastView.Load(); v.ID == 0 && last != nil { // a process that is starting, or slow
			v = *last
		}
		if v.Applied > latest.Applied && v.Voters != nil {
			latest = v
		}
	}
	return slices.DeleteFunc(c.members(), func(m *member) bool { return latest.Voters != nil && !slices.Contains(latest.Voters, m.PeerURL()) })
}

// answer waits until a running member describes itself.
func (c *Cluster) answer(ctx context.Context, m *member) (v view, err error) {
	err = c.wait(ctx, m.name+" does not answer", func() bool { v = m.glance(ctx); return v.ID != 0 })
	return v, err
}

// client returns the client of the member that is most likely to answer.
func (c *Cluster) client() *clientv3.Client { return c.clientBesides(nil) }

// clientBesides is like client, but avoids one member if another one is connected.
func (c *Cluster) clientBesides(avoided *member) *clientv3.Client {
	others := slices.DeleteFunc(c.connected(), func(m *member) bool { return m == avoided || m.blocked() })
	if i := slices.IndexFunc(others, (*member).hasStarted); i >= 0 {
		return others[i].Client()
	}
	return slices.Concat(others, c.running(), c.members())[0].Client()
}

// wait blocks until condition returns true. If that takes longer than c.patience, it returns an error that describes the problem. It
// returns errNoPassword at once if the members refuse the calls of condition.
func (c *Cluster) wait(ctx context.Context, problem string, condition func() bool) error {
	refusal := c.root.watch()
	err := c.waitFor(ctx, c.patience, problem, func() bool { return condition() || refusal() != nil })
	return cmp.Or(refusal(), err)
}

func (c *Cluster) waitFor(ctx context.Context, limit time.Duration, problem string, condition func() bool) error {
	for begin := time.Now(); !condition(); {
		if time.Since(begin) > limit {
			return verbs.Conflict("%s after %v", problem, limit)
		}
		if routine.Sleep(ctx, firstLook+min(time.Since(begin)/20, longestLook/10)) != nil {
			return ctx.Err()
		}
	}
	return nil
}

// agreedLeader returns the connected member that all connected members follow, or nil. Without a majority, a leader does not count: it has
// only not noticed yet that it must resign.
func (c *Cluster) agreedLeader(ctx context.Context) (leader *member) {
	if c.majority(ctx) != nil {
		return nil
	}
	var id uint64
	for _, m := range c.connected() {
		v := m.glance(ctx)
		if v.Leader == 0 || id != 0 && v.Leader != id {
			return nil
		}
		if id = v.Leader; id == v.ID {
			leader = m
		}
	}
	return leader
}

func (c *Cluster) hasLeader(ctx context.Context) bool { return c.agreedLeader(ctx) != nil }

// leader waits for a leader and returns it.
func (c *Cluster) leader(ctx context.Context) (leader *member, err error) {
	err = c.wait(ctx, "there is still no leader", func() bool { leader = c.agreedLeader(ctx); return leader != nil })
	return leader, err
}

// leaderOfMajority is like leader, but returns an error at once if a majority is missing.
func (c *Cluster) leaderOfMajority(ctx context.Context) (*member, error) {
	if err := c.majority(ctx); err != nil {
		return nil, err
	}
	return c.leader(ctx)
}

// settle waits until all connected members have applied the same entries, so that clients see the effect of a command on every member.
func (c *Cluster) settle(ctx context.Context) error {
	var last uint64
	members := c.connected()
	for _, m := range members {
		last = max(last, m.glance(ctx).Applied)
	}
	return c.wait(ctx, "some members have still not applied the command", func() bool {
		return !slices.ContainsFunc(members, func(m *member) bool { return m.runs() && !m.blocked() && m.glance(ctx).Applied < last })
	})
}
