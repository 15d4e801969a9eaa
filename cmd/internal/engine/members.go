package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

func (c *Cluster) start(ctx context.Context, m *member, _ verbs.Command) (string, error) {
	return c.startWithin(ctx, m, func() time.Duration { return c.patience })
}

// startWithin starts a member, and then calls limit to learn how long to wait until it serves clients.
func (c *Cluster) startWithin(ctx context.Context, m *member, limit func() time.Duration) (string, error) {
	if m.runs() {
		return "", verbs.Conflict("%s is already running", m.name)
	}
	if err := c.launch(m); err != nil {
		return "", verbs.Conflict("%s does not start: %v", m.name, err)
	}
	patience := limit()
	if patience == 0 {
		return "starting " + m.name, m.exitError()
	}
	if err := c.waitFor(ctx, patience, "", m.hasStarted); err != nil {
		return m.name + " is running, but does not serve clients because it has no quorum", ctx.Err()
	}
	return m.name + " serves clients", m.exitError()
}

// launch starts a member that is not running.
func (c *Cluster) launch(m *member) error {
	if err := m.Start(); err != nil {
		return err
	}
	m.closeClient() // it may have tried to connect while the member was stopped
	m.launched = true
	c.setDown(m, false)
	return nil
}

// hasStarted reports whether a member that was launched serves clients or has exited.
func (m *member) hasStarted() bool {
	state, _ := m.State()
	return state != Starting
}

// exitError returns an error with the reason if the member has exited.
func (m *member) exitError() error {
	if state, why := m.State(); state == Exited {
		return verbs.Conflict("%s has exited: %v", m.name, why)
	}
	return nil
}

// end ends a member with its method Stop or Kill, unless it has not been launched.
func (c *Cluster) end(m *member, how func() error) error {
	c.setDown(m, true)
	m.closeClient()
	if !m.launched {
		return nil
	}
	m.launched = false
	m.blockedUntil.Store(0)
	c.injector.Unblock(m.name)
	defer m.paused.Store(false)
	return how()
}

// killAll ends all members.
func (c *Cluster) killAll() (err error) {
	for _, m := range c.members() {
		err = errors.Join(err, c.end(m, m.Kill))
	}
	return err
}

func (c *Cluster) stop(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if err := c.mustRun(m); err != nil {
		return "", err
	}
	return m.name + " has stopped", c.end(m, m.Stop)
}

func (c *Cluster) restart(ctx context.Context, m *member, command verbs.Command) (string, error) {
	if m.runs() {
		if said, err := c.perform(ctx, verbs.Command{Verb: "stop", Member: m.number}); err != nil {
			return said, err
		}
	}
	command.Verb = "start"
	return c.perform(ctx, command)
}

func (c *Cluster) kill(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if !m.runs() {
		return "", verbs.Conflict("%s is already stopped", m.name)
	}
	return m.name + " was killed", c.end(m, m.Kill)
}

func (c *Cluster) pause(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if err := c.mustRun(m); err != nil {
		return "", err
	}
	if err := m.Pause(); err != nil {
		return "", err
	}
	m.paused.Store(true)
	return m.name + " is paused", nil
}

func (c *Cluster) resume(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if !m.paused.Load() {
		return "", verbs.Conflict("%s is not paused", m.name)
	}
	m.paused.Store(false)
	return m.name + " continues", m.Resume()
}

func (c *Cluster) wipe(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if m.runs() {
		return "", verbs.Conflict("%s is running; stop or kill it first", m.name)
	}
	c.spoiled = true
	return "the data of " + m.name + " was deleted", os.RemoveAll(m.DataDir())
}

func (c *Cluster) cut(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if m.cut.Load() {
		return "", verbs.Conflict("%s is already cut off", m.name)
	}
	m.cut.Store(true)
	c.applyCuts()
	return m.name + " is cut off from the others", nil
}

func (c *Cluster) join(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if !m.cut.Load() {
		return "", verbs.Conflict("%s is not cut off", m.name)
	}
	m.cut.Store(false)
	c.applyCuts()
	return m.name + " is connected to the others again", nil
}

func (c *Cluster) heal(context.Context, verbs.Command) (string, error) {
	c.healNetwork()
	return "the network has no faults", nil
}

func (c *Cluster) healNetwork() {
	c.injector.Heal()
	for _, p := range c.programs() {
		p.isolated.Store(false)
		p.disconnected.Store(false)
		c.network.Load().Rejoin(p.host)
	}
	c.healMembers()
}

// healMembers ends the faults of the network between the members.
func (c *Cluster) healMembers() {
	members := c.members()
	for i, m := range members {
		m.cut.Store(false)
		c.runner.Limit(m.name, 0)
		for _, other := range members[:i] {
			c.runner.Slow(m.name, other.name, 0)
		}
	}
	c.applyCuts()
}

// applyCuts tells the runner which members are cut off.
func (c *Cluster) applyCuts() {
	var names []string
	for _, m := range c.members() {
		if m.cut.Load() {
			names = append(names, m.name)
		}
	}
	c.runner.Isolate(names...)
}

func (c *Cluster) damage(_ context.Context, m *member, _ verbs.Command) (string, error) {
	if _, err := os.Stat(m.machine.DatabaseFile()); err != nil {
		return "", verbs.Conflict("%s has no database: %v", m.name, err)
	}
	c.spoiled = true
	offset, err := m.machine.DamageAnyValue()
	return fmt.Sprintf("a bit was flipped in the database of %s, at offset %d", m.name, offset), err
}
