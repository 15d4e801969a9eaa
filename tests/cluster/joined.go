package cluster

import (
	"fmt"
	"net"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Joined lets the members form the cluster by themselves: each of them is started with --join and the addresses of the founding members.
// Members that are added with JoinMember have the same flags.
func Joined() Option {
	return func(o *options) { o.joined = true }
}

// machines returns the value of --join.
func (c *Cluster) machines() (list []string) {
	for i := range c.options.members {
		list = append(list, net.JoinHostPort(machine.HostOf(i), fmt.Sprint(machine.PeerPort)))
	}
	return list
}

// join replaces the settings for static members by --join. The member then finds out its URLs by itself.
func (c *Cluster) joinSettings(cfg *config.Config) {
	cfg.Join = c.machines()
	cfg.InitialCluster, cfg.InitialClusterState = nil, config.ClusterNew
	cfg.AdvertisePeerURLs, cfg.AdvertiseClientURLs = nil, nil
	cfg.MaxLearners = 16
}

// JoinMember starts one more machine with --join, and returns once it serves clients. The cluster adds it as a learner.
func (c *Cluster) JoinMember() *Member {
	c.t.Helper()
	m := c.PrepareJoined()
	m.Run()
	m.AwaitReady()
	return m
}

// PrepareJoined creates one more machine with --join, but does not start it.
func (c *Cluster) PrepareJoined() *Member {
	m := c.newMember(config.ClusterNew)
	m.learner = true
	c.setMembers(append(c.members, m))
	return m
}

// Run starts the member in the background, as the program upkeep does. If the member must start again, for example because the cluster has
// removed it and it joins anew, Run starts it again. Stop and Kill end it, even while it still waits for other machines.
func (m *Member) Run() {
	m.cluster.t.Helper()
	if m.Running() || m.control.HasProgram() {
		m.cluster.t.Fatalf("cluster: %s is already running", m.Name)
	}
	var err error
	m.cluster.labelled(func() { err = m.control.RunProgram() })
	if err != nil {
		m.cluster.t.Fatalf("cluster: starting %s: %v", m.Name, err)
	}
}

// Ended returns the error with which a member that was started with Run has ended by itself, or nil while it runs.
func (m *Member) Ended() error { return m.control.ProgramError() }

// AwaitReady waits until a member that was started with Run serves clients. Unlike WaitReady, it accepts that the member starts several times.
func (m *Member) AwaitReady() {
	c := m.cluster
	c.t.Helper()
	c.Wait(m.Name+" to serve clients", func() bool {
		if err := m.Ended(); err != nil {
			c.t.Fatalf("cluster: %s has ended: %v", m.Name, err)
		}
		return m.machine.Ready()
	})
}

// IsVoter reports whether the cluster has a voter at the member's peer URL.
func (m *Member) IsVoter() bool {
	c := m.cluster
	ctx, cancel := c.context()
	defer cancel()
	list, err := c.Client().MemberList(ctx)
	return err == nil && m.core.In(list) != nil && !m.core.In(list).IsLearner
}
