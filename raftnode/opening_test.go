package raftnode

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// connections is a Transport that is connected only to the members in reachable.
type connections struct {
	Transport
	reachable func(id uint64) bool
}

func (c connections) ActiveSince(id uint64) (since time.Time) {
	if c.reachable(id) {
		since = time.Unix(1, 0)
	}
	return since
}

// startTogether starts members that are stopped, and connects them when all of them run. The members in etcd do not poll.
func (c *cluster) startTogether(ids, etcd []uint64) {
	connected := make(chan struct{})
	c.change = func(cfg *Config) {
		cfg.PollAtStart = !slices.Contains(etcd, cfg.ID)
		cfg.Transport = connections{cfg.Transport, func(id uint64) bool {
			select {
			case <-connected:
				return c.members[id].running() != nil
			default:
				return false
			}
		}}
	}
	for _, id := range ids {
		c.start(id)
	}
	close(connected)
	for _, id := range ids {
		for _, m := range c.members {
			if m.node != nil && m.id != id {
				c.members[id].node.ReportReachable(m.id)
			}
		}
	}
}

func TestFirstElection(t *testing.T) {
	type ids = []uint64
	for name, test := range map[string]struct {
		voters       int
		start        ids
		etcd, behind ids
		learner      uint64
		want         uint64 // the leader before the first tick, or 0
	}{
		"all are there":             {voters: 3, start: ids{1, 2, 3}, want: 1},
		"five voters":               {voters: 5, start: ids{5, 4, 3, 2, 1}, want: 1},
		"the first is absent":       {voters: 3, start: ids{2, 3}},
		"the first is behind":       {voters: 3, start: ids{1, 2, 3}, behind: ids{1}, want: 2},
		"the first two are behind":  {voters: 5, start: ids{1, 2, 3, 4, 5}, behind: ids{1, 2}, want: 3},
		"a minority":                {voters: 5, start: ids{1, 2}},
		"the first runs etcd":       {voters: 3, start: ids{1, 2, 3}, etcd: ids{1}, want: 2},
		"etcd has a newer log":      {voters: 3, start: ids{1, 2, 3}, etcd: ids{2, 3}, behind: ids{1}},
		"a learner is absent":       {voters: 3, start: ids{1, 2, 3}, learner: 4, want: 1},
		"a learner has a newer log": {voters: 3, start: ids{1, 2, 3, 4}, learner: 4, behind: ids{1}, want: 2},
		"a learner does not count":  {voters: 3, start: ids{1, 2, 4}, learner: 4},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, test.voters, nil)
				if test.learner != 0 {
					c.add(test.learner, nil)
					c.leader().mustChange(change(raftpb.ConfChangeAddLearnerNode, test.learner, "{}"))
					c.start(test.learner)
				}
				c.leader().mustPut("a")
				c.converge("a")
				for _, id := range test.behind {
					c.halt(id)
				}
				c.leader().mustPut("b")
				c.converge("b")
				for _, id := range c.ids() {
					c.halt(id)
				}

				c.startTogether(test.start, test.etcd)
				time.Sleep(20 * c.delay)
				for _, id := range test.start {
					if got := c.members[id].node.Lead(); got != test.want {
						t.Errorf("member %d follows %d, want %d", id, got, test.want)
					}
				}
				if voters := slices.DeleteFunc(test.start, func(id uint64) bool { return id == test.learner }); len(voters) > test.voters/2 {
					c.leader().mustPut("c")
					c.converge("a", "b", "c")
				}
			})
		})
	}
}

// Two voters that restart together are a majority, and neither knows a leader. The leader is connected to them, and does not agree.
func TestReturningMembersDoNotCampaign(t *testing.T) {
	for _, returning := range []int{1, 2} {
		t.Run(fmt.Sprint(returning), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				lead := c.leader()
				lead.mustPut("a")
				c.converge("a")
				term, votes := lead.node.LeadingTerm(), c.count(raftpb.MsgVote)
				ids := slices.DeleteFunc(c.ids(), func(id uint64) bool { return id == lead.id })[:returning]
				for _, id := range ids {
					c.halt(id)
				}
				c.startTogether(ids, nil)
				time.Sleep(20 * c.delay)
				for _, id := range ids {
					lead.node.ReportReachable(id)
				}
				time.Sleep(20 * c.delay)
				for _, id := range ids {
					if got := c.members[id].node.Lead(); got != lead.id {
						t.Errorf("member %d follows %d after the leader has connected to it, want %d", id, got, lead.id)
					}
				}
				time.Sleep(5 * time.Second)
				if got := lead.node.LeadingTerm(); got != term || c.count(raftpb.MsgVote) != votes {
					t.Errorf("there was an election: the leader of term %d leads term %d", term, got)
				}
			})
		})
	}
}

func TestReturningMemberThatIsCutOffFromTheLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead, returning := c.leader(), c.follower()
		lead.mustPut("a")
		c.converge("a")
		term := lead.node.LeadingTerm()
		c.halt(returning.id)
		c.setDrop(func(m *raftpb.Message) bool { return m.GetFrom()+m.GetTo() == lead.id+returning.id })
		c.change = func(cfg *Config) {
			cfg.Transport = connections{cfg.Transport, func(id uint64) bool { return id != lead.id }}
		}
		c.start(returning.id)
		time.Sleep(5 * time.Second)
		c.setDrop(nil)
		lead.mustPut("b")
		c.converge("b")
		if got := lead.node.LeadingTerm(); got != term {
			t.Errorf("the leader of term %d leads term %d", term, got)
		}
	})
}
