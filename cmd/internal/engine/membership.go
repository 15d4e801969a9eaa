package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

func (c *Cluster) add(ctx context.Context, command verbs.Command) (string, error) {
	if all := c.members(); len(all) == 1 && all[0].cut.Load() { // the new member could not reach it
		return "", verbs.Conflict("%s is cut off; join it first", all[0].name)
	}
	// Each step has its own time limit, because a member with a slow disk takes long to end.
	if _, err := withMajority((*Cluster).forgetRemoved)(c, ctx, command); err != nil {
		return "", err
	}
	return withMajority((*Cluster).addMember)(c, ctx, command)
}

func (c *Cluster) addMember(ctx context.Context, command verbs.Command) (string, error) {
	number, learner := c.lastNumber+1, command.What == "learner"
	name := nameOf(number)
	if err := c.listen(number); err != nil {
		return "", verbs.Conflict("%s could not be added: %v", name, err)
	}
	added, err := c.runner.Add(number, func(peerURL string) (initial []config.Member, err error) {
		add := c.client().MemberAdd
		if learner {
			add = c.client().MemberAddAsLearner
		}
		grown := 1 // etcd adds a learner only if it could also add a voter
		if learner && !c.likeEtcd(ctx, c.client()) {
			grown = 0
		}
		err = c.change(ctx, grown, nil, func() error {
			response, err := add(ctx, []string{peerURL})
			if err != nil {
				return err
			}
			for _, listed := range response.Members {
				if slices.Contains(listed.PeerURLs, peerURL) {
					listed.Name = name
				}
				initial = append(initial, config.Member{Name: listed.Name, PeerURLs: listed.PeerURLs})
			}
			return nil
		})
		return initial, err
	})
	if err != nil {
		c.closePort(name)
		return "", verbs.Conflict("%s could not be added: %v", name, err)
	}
	c.spoiled = true
	m, err := c.adopt(added)
	if err == nil {
		err = c.settle(ctx) // the new member asks the others for the list of members
	}
	if err != nil {
		return "", err
	}
	c.applyCuts()
	if said, err := c.perform(ctx, verbs.Command{Verb: "start", Member: number}); err != nil || !m.hasStarted() {
		return name + " was added; " + said, err
	}
	return name + " was added and serves clients on " + c.clientURL(name).Host, nil
}

// change makes a change of the membership, and repeats it while the cluster is not ready for one. The change adds grown voters, or removes the
// member leaving, which may be nil.
//
// A cluster refuses a change unless the connected voters are a majority afterwards. Voters count only some seconds after they have connected,
// so waiting can help, but not if too many are missing.
func (c *Cluster) change(ctx context.Context, grown int, leaving *member, do func() error) (err error) {
	if _, err := c.leader(ctx); err != nil {
		return err
	}
	staying := slices.DeleteFunc(c.voters(ctx), func(m *member) bool { return m == leaving })
	absent := len(c.missing(staying))
	hopeless := absent > 0 && len(staying)-absent <= (len(staying)+grown)/2
	_ = c.waitFor(ctx, longestChange/2, "", func() bool { // err has the reason
		err = do()
		return (hopeless || !errors.Is(err, rpctypes.ErrUnhealthy)) && !errors.Is(err, rpctypes.ErrMemberLearnerNotReady)
	})
	if missing := c.missing(c.members()); err != nil && len(missing) > 0 {
		return fmt.Errorf("%w: %s", err, strings.Join(missing, ", "))
	}
	return err
}

// listed returns the entry of a member in a list of members, or nil.
func listed(list []*pb.Member, m *member) *pb.Member {
	for _, entry := range list {
		if slices.Contains(entry.PeerURLs, m.PeerURL()) {
			return entry
		}
	}
	return nil
}

// forgetRemoved ends the members that a client has removed from the cluster.
func (c *Cluster) forgetRemoved(ctx context.Context, _ verbs.Command) (string, error) {
	list, err := c.client().MemberList(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range c.members() {
		if listed(list.Members, m) == nil {
			c.drop(m)
			err = errors.Join(err, c.end(m, m.Kill))
		}
	}
	return "", err
}

func (c *Cluster) promote(ctx context.Context, m *member, _ verbs.Command) (string, error) {
	v, err := c.answer(ctx, m)
	if err != nil {
		return "", err
	}
	if err := c.change(ctx, 0, nil, func() error { _, err := c.clientBesides(m).MemberPromote(ctx, v.ID); return err }); err != nil {
		return "", verbs.Conflict("promoting %s: %v", m.name, err)
	}
	return m.name + " is a voter", c.settle(ctx)
}

func (c *Cluster) remove(ctx context.Context, m *member, _ verbs.Command) (string, error) {
	if len(c.members()) == 1 {
		return "", verbs.Conflict("%s is the only member", m.name)
	}
	c.setDown(m, true)
	err := c.change(ctx, 0, m, func() error {
		client := c.clientBesides(m) // m may stop before it confirms its removal
		list, err := client.MemberList(ctx)
		if err == nil {
			_, err = client.MemberRemove(ctx, listed(list.Members, m).GetID())
		}
		return err
	})
	if err != nil {
		c.setDown(m, !m.runs())
		return "", verbs.Conflict("removing %s: %v", m.name, err)
	}
	c.spoiled = true
	c.drop(m)
	_ = c.settle(ctx) // if m leads, the others should learn the change from it; a member that lags is no reason to keep m
	err = c.end(m, m.Kill)
	c.recording.ForgetMembers(func(number int) bool { return number == m.number })
	return m.name + " was removed from the cluster", err
}

func (c *Cluster) lead(ctx context.Context, m *member, _ verbs.Command) (string, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return "", err
	}
	v, err := c.answer(ctx, m)
	if err != nil {
		return "", err
	}
	if leader != m {
		if _, err := leader.Client().MoveLeader(ctx, v.ID); err != nil {
			return "", verbs.Conflict("moving leadership from %s to %s: %v", leader.name, m.name, err)
		}
		c.handover.from.Store(leader)
	}
	return m.name + " is the leader", c.wait(ctx, "some members still follow another leader", func() bool { return c.agreedLeader(ctx) == m })
}
