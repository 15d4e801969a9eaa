package engine

import (
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func add(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if all := c.fleet.All(); len(all) == 1 && all[0].IsCut() { // the new member could not reach it
		return "", verbs.Conflict("%s is cut off; join it first", all[0].Name)
	}
	forget := func(ctx context.Context, f *fleet.Fleet, _ verbs.Command) (string, error) {
		return "", f.ForgetRemoved(ctx)
	}
	// Each step has its own time limit, because a member with a slow disk takes long to end.
	if _, err := withMajority(onFleet(forget))(c, ctx, command); err != nil {
		return "", err
	}
	return withMajority(addMember)(c, ctx, command)
}

func addMember(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	var m *fleet.Member
	number := c.fleet.LastNumber + 1
	err := c.path.Open(number, fleet.NameOf(number))
	if err == nil {
		m, err = c.fleet.Add(ctx, command.What == "learner")
	}
	if err != nil {
		c.path.CloseAfter(number - 1)
		return "", verbs.Conflict("%s could not be added: %v", fleet.NameOf(number), err)
	}
	if err := c.fleet.Operator().Settle(ctx); err != nil { // the new member asks the others for the list of members
		return "", err
	}
	if said, err := c.perform(ctx, verbs.Command{Verb: "start", Member: number}); err != nil || !m.HasStarted() {
		return m.Name + " was added; " + said, err
	}
	return m.Name + " was added and serves clients on " + c.clientURL(number).Host, nil
}

func promote(ctx context.Context, f *fleet.Fleet, command verbs.Command) (string, error) {
	m, err := connectedMember(f, command.Member)
	if err != nil {
		return "", err
	}
	if err := f.Promote(ctx, m); err != nil {
		return "", fmt.Errorf("promoting %s: %w", m.Name, err)
	}
	return m.Name + " is a voter", nil
}

func remove(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	m, err := memberOf(c.fleet, command.Member)
	if err != nil {
		return "", err
	} else if len(c.fleet.All()) == 1 {
		return "", verbs.Conflict("%s is the only member", m.Name)
	}
	c.path.Port(m.Number).SetDown(true) // the member stops by itself
	if err := c.fleet.Remove(ctx, m); err != nil {
		c.path.Port(m.Number).SetDown(!m.Runs())
		return "", verbs.Conflict("removing %s: %v", m.Name, err)
	}
	c.test.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Removed, Members: namesOf(c.fleet.All())})
	c.messages.Recorder.ForgetMembers(func(number int) bool { return number == m.Number })
	return m.Name + " was removed from the cluster", nil
}

func lead(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	m, err := connectedMember(c.fleet, command.Member)
	if err != nil {
		return "", err
	}
	former, err := c.fleet.Operator().Lead(ctx, m)
	if err == nil && former != m {
		c.path.Handover.From.Store(c.path.Port(former.Number))
	}
	return m.Name + " is the leader", err
}
