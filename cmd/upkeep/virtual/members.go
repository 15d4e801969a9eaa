package virtual

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// faults records the faults that commands have caused and that package tests/cluster does not keep track of.
type faults struct {
	cut, paused memberSet
	// spoiled is set if members have lost data, or if members were added or removed. The next reset then starts a new
	// cluster.
	spoiled bool
}

func (f *faults) clear() {
	f.cut.Clear()
	f.paused.Clear()
	f.spoiled = false
}

// memberSet is a set of members. The renewal of leases reads it while commands change it.
type memberSet struct{ sync.Map }

func (s *memberSet) has(m *cluster.Member) bool {
	_, found := s.Load(m.Name)
	return found
}

func (s *memberSet) add(m *cluster.Member)    { s.Store(m.Name, true) }
func (s *memberSet) remove(m *cluster.Member) { s.Delete(m.Name) }

func (c *Cluster) start(m *cluster.Member, _ verbs.Command) (string, error) {
	if runs(m) {
		return "", verbs.Conflict("%s is already running", m.Name)
	}
	if err := c.launch(m); err != nil {
		return "", verbs.Conflict("%s does not start: %v", m.Name, err)
	}
	server := m.Server()
	select {
	case <-server.Ready():
		return m.Name + " serves clients", nil
	case <-server.Done():
		return "", verbs.Conflict("%s has stopped: %v", m.Name, server.Err())
	case <-time.After(quorumTimeout):
		return m.Name + " is running, but does not serve clients because it has no quorum", nil
	}
}

// launch starts a member that is not running.
func (c *Cluster) launch(m *cluster.Member) error {
	if err := m.TryStart(); err != nil {
		return err
	}
	c.setDown(m, false)
	return nil
}

func (c *Cluster) stop(m *cluster.Member, _ verbs.Command) (string, error) {
	if err := c.mustRun(m); err != nil {
		return "", err
	}
	c.setDown(m, true)
	m.Stop()
	return m.Name + " has stopped", nil
}

func (c *Cluster) restart(m *cluster.Member, command verbs.Command) (string, error) {
	if runs(m) {
		if said, err := c.stop(m, command); err != nil {
			return said, err
		}
	}
	return c.start(m, command)
}

func (c *Cluster) kill(m *cluster.Member, _ verbs.Command) (string, error) {
	if !runs(m) {
		return "", verbs.Conflict("%s is already stopped", m.Name)
	}
	c.setDown(m, true)
	m.Kill()
	c.faults.paused.remove(m)
	return m.Name + " was killed", nil
}

func (c *Cluster) pause(m *cluster.Member, _ verbs.Command) (string, error) {
	if err := c.mustRun(m); err != nil {
		return "", err
	}
	m.Pause()
	c.faults.paused.add(m)
	return m.Name + " is paused", nil
}

func (c *Cluster) resume(m *cluster.Member, _ verbs.Command) (string, error) {
	if !c.faults.paused.has(m) {
		return "", verbs.Conflict("%s is not paused", m.Name)
	}
	m.Resume()
	c.faults.paused.remove(m)
	return m.Name + " continues", nil
}

func (c *Cluster) wipe(m *cluster.Member, _ verbs.Command) (string, error) {
	if runs(m) {
		return "", verbs.Conflict("%s is running; stop or kill it first", m.Name)
	}
	m.Wipe()
	c.faults.spoiled = true
	return "the data of " + m.Name + " was deleted", nil
}

func (c *Cluster) cut(m *cluster.Member, command verbs.Command) (string, error) {
	switch {
	case c.faults.cut.has(m):
		return "", verbs.Conflict("%s is already cut off", m.Name)
	case len(c.cluster.Members()) == 1:
		return "", verbs.Conflict("%s is the only member", m.Name)
	}
	c.post.setCut(command.Member, true)
	c.cluster.Partition(m)
	c.faults.cut.add(m)
	return m.Name + " is cut off from the others", nil
}

func (c *Cluster) join(m *cluster.Member, command verbs.Command) (string, error) {
	if !c.faults.cut.has(m) {
		return "", verbs.Conflict("%s is not cut off", m.Name)
	}
	c.faults.cut.remove(m)
	for _, other := range c.cluster.Members() {
		if other != m && !c.faults.cut.has(other) {
			c.cluster.Network().Heal(m.Host, other.Host)
		}
	}
	c.post.setCut(command.Member, false)
	return m.Name + " is connected to the others again", nil
}

func (c *Cluster) heal(context.Context, verbs.Command) (string, error) {
	c.healNetwork()
	return "the network has no faults", nil
}

func (c *Cluster) healNetwork() {
	c.cluster.Heal()
	c.post.heal()
	c.injector.heal()
	for _, p := range c.programs() {
		p.isolated.Store(false)
	}
	members := c.cluster.Members()
	for i, m := range members {
		c.cluster.NarrowLink(m, 0)
		for _, other := range members[:i] {
			c.cluster.SlowLink(m, other, 0, 0)
		}
	}
	c.faults.cut.Clear()
}

func (c *Cluster) damage(m *cluster.Member, _ verbs.Command) (string, error) {
	if _, err := os.Stat(m.DatabaseFile()); err != nil {
		return "", verbs.Conflict("%s has no database: %v", m.Name, err)
	}
	c.faults.spoiled = true
	return fmt.Sprintf("a bit was flipped in the database of %s, at offset %d", m.Name, m.DamageAnyValue()), nil
}

func (c *Cluster) add(ctx context.Context, command verbs.Command) (string, error) {
	if err := c.forgetRemoved(ctx); err != nil {
		return "", err
	}
	number := c.cluster.Founded() + 1
	if err := c.listen(number); err != nil {
		return "", verbs.Conflict("%s cannot be added: %v", nameOf(number), err)
	}
	c.faults.spoiled = true
	m := c.cluster.AddMember(command.What == "learner")
	c.connect(m)
	return m.Name + " was added and serves clients on " + c.clientURL(m.Name).Host, nil
}

func (c *Cluster) remove(m *cluster.Member, _ verbs.Command) (string, error) {
	if len(c.cluster.Members()) == 1 {
		return "", verbs.Conflict("%s is the only member", m.Name)
	}
	c.setDown(m, true)
	defer func() {
		if slices.Contains(c.cluster.Members(), m) { // the cluster has refused to remove it
			c.setDown(m, !runs(m))
		}
	}()
	c.faults.spoiled = true
	c.cluster.RemoveMember(m)
	c.recording.ForgetMembers(func(number int) bool { return number == numberOf(m) })
	return m.Name + " was removed from the cluster", nil
}
