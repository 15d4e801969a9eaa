package engine

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/internal/machine"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

const (
	// The election timeout is the default. The heartbeat interval is twice the default, so that the command "advance" has less work. That
	// is safe, because a busy machine does not delay heartbeats in virtual time.
	heartbeat = 200 * time.Millisecond
	election  = time.Second
	// shortestLease is the shortest TTL of a lease. It is the same as in a cluster with default settings.
	shortestLease = 1500 * time.Millisecond
)

// Start starts a cluster in virtual time, and returns once all members serve clients.
func Start(s Settings) (*Cluster, error) {
	if s.Logger == nil {
		s.Logger = zap.NewNop()
	}
	c, err := newCluster(s)
	if err != nil {
		return nil, err
	}
	k := &virtualKind{Cluster: c}
	c.kind, c.patience, c.runner = k, quorumTimeout, &machines{c: k}
	c.bubble = vclock.Start(s.Speed, func() { k.beats.Init(); c.openLeases() })
	c.bubble.Run(func() {
		if err = c.found(context.Background()); err == nil {
			c.beginTest(context.Background())
		}
	})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.serve()
	return c, nil
}

// machines is the Runner of virtual members. They do not use --join: while a test advances the time by hours, the cluster would replace the
// members that the test has stopped.
type machines struct {
	c       *virtualKind
	network *memnet.Network
	dir     string // has the data of the current cluster
	founded int    // counts the clusters
	byName  map[string]*virtualMember
}

func (r *machines) Found() ([]Member, error) {
	c := r.c
	c.recording.ForgetMembers(func(int) bool { return true })
	c.post.heal()
	if r.dir != "" {
		c.oldData = append(c.oldData, r.dir)
	}
	r.founded++
	r.network, r.byName, r.dir = memnet.New(1), map[string]*virtualMember{}, filepath.Join(c.settings.DataDir, strconv.Itoa(r.founded))
	c.network.Store(r.network)
	var founders []Member
	initial := make([]config.Member, c.settings.Members)
	for i := range initial {
		m := r.create(i + 1)
		initial[i] = config.Member{Name: m.machine.Name, PeerURLs: []string{m.machine.PeerURL()}}
		m.initial, m.state, r.byName[m.machine.Name] = initial, config.ClusterNew, m
		founders = append(founders, m)
	}
	return founders, os.MkdirAll(r.dir, 0o700)
}

func (r *machines) Add(number int, admit func(string) ([]config.Member, error)) (_ Member, err error) {
	m := r.create(number)
	if m.initial, err = admit(m.machine.PeerURL()); err != nil {
		return nil, err
	}
	m.state, r.byName[m.machine.Name] = config.ClusterExisting, m
	return m, nil
}

func (r *machines) create(number int) *virtualMember {
	o := machine.Options{TLS: r.c.settings.ClientTLS, ClientListener: func(l net.Listener) net.Listener { return patient{l} }}
	name := nameOf(number)
	return &virtualMember{c: r.c, number: number, machine: machine.New(r.network, name, number-1, filepath.Join(r.dir, name), o)}
}

func (r *machines) Isolate(names ...string) {
	for name, m := range r.byName {
		r.c.post.setCut(m.number, slices.Contains(names, name))
		for otherName, other := range r.byName {
			switch {
			case otherName <= name:
			case slices.Contains(names, name) || slices.Contains(names, otherName):
				r.network.Partition(*m.machine.Host, *other.machine.Host)
			default:
				r.network.Heal(*m.machine.Host, *other.machine.Host)
			}
		}
	}
}

func (r *machines) Slow(a, b string, delay time.Duration) {
	r.network.Delay(*r.byName[a].machine.Host, *r.byName[b].machine.Host, delay, 0)
}

func (r *machines) Limit(name string, bytesPerSecond int64) {
	for otherName, other := range r.byName {
		if otherName != name {
			r.network.Narrow(*r.byName[name].machine.Host, *other.machine.Host, bytesPerSecond)
		}
	}
}

// virtualMember is a Member that runs in the bubble.
type virtualMember struct {
	c       *virtualKind
	number  int
	machine *machine.Machine
	initial []config.Member
	state   config.ClusterState
	working atomic.Bool // set while the member executes a maintenance task
}

func (m *virtualMember) Start() error {
	c := m.c
	cfg := m.machine.Config(m.initial, m.state)
	c.configure(cfg)
	_, err := m.machine.Start(context.Background(), cfg, server.Options{
		Logger: c.timeline.Tap(c.settings.Logger, cfg.Name), NewTicker: c.beats.Ticker,
		Event: func(e raftnode.Event) {
			c.post.observe(m.number, e)
			c.chronicle.Event(cfg.Name, e)
		},
		Transport: func(t raftnode.Transport) raftnode.Transport { return sender{t, c.post, m.number} },
		Clients:   server.Clients{OpenTracer: func(tracing.Config) (tracing.Tracer, error) { return observer{c.Cluster, cfg.Name}, nil }},
		Working:   func(_ string, working bool) { m.working.Store(working) },
		Copied:    c.settings.Copied,
	})
	return err
}

// configure sets the configuration of a virtual member. It is called at each start of the member.
func (c *virtualKind) configure(cfg *config.Config) {
	cfg.HeartbeatInterval, cfg.ElectionTimeout, cfg.ShortestLease = heartbeat, election, shortestLease
	if c.settings.Configure != nil {
		c.settings.Configure(cfg)
	}
	if c.settings.LikeEtcd {
		cfg.Like = config.LikeEtcd
	}
	if c.settings.ClientTLS != nil {
		cfg.ClientTLS, cfg.PeerTLS = c.settings.MemberTLS, c.settings.MemberTLS
	}
	c.election.Store(int64(cfg.ElectionTimeout))
	cfg.AdvertiseClientURLs = []url.URL{*c.clientURL(cfg.Name)}
	// Clients send and answer gRPC pings in real time, so limits in virtual time would be wrong for them.
	cfg.GRPCKeepAliveInterval, cfg.GRPCKeepAliveMinTime = 0, 0
	// The observer is installed as the member's tracer. If a call comes from a command, the observer makes it appear to have a client
	// certificate, so the member must accept client certificates.
	cfg.Tracing.Enabled = true
	cfg.ClientTLS.ClientCertAuth = true
}

func (m *virtualMember) Stop() error   { return m.machine.Stop() }
func (m *virtualMember) Kill() error   { return m.machine.Kill(nil) }
func (m *virtualMember) Pause() error  { m.machine.Pause(); return nil }
func (m *virtualMember) Resume() error { m.machine.Resume(); return nil }

func (m *virtualMember) State() (State, error) {
	switch s := m.machine.Server(); {
	case s == nil:
		return Exited, nil
	case m.machine.Ended():
		return Exited, s.Err()
	case m.machine.Ready():
		return Serving, nil
	}
	return Starting, nil
}

func (m *virtualMember) Place() Place {
	return Place{Number: m.number, PeerURL: m.machine.PeerURL(), DataDir: m.machine.DataDir(), ClientURL: m.machine.ClientURL()}
}

// look reads the state of the server directly. Unlike a request, this takes no virtual time, whatever faults the member has.
func (m *virtualMember) look(_ context.Context, complete bool) view {
	s := m.machine.Server()
	if s == nil {
		return view{}
	}
	v := view{ID: s.ID(), Leader: s.Leader(), Applied: s.Applied(), Revision: s.Revision()}
	for _, a := range s.Alarms() {
		v.Alarms = append(v.Alarms, a.Alarm.String())
	}
	for _, listed := range s.Members() {
		if !listed.IsLearner {
			v.Voters = append(v.Voters, listed.PeerURLs...)
		}
	}
	if complete {
		figures := s.Figures()
		v.Size, v.SizeInUse, v.Quota, v.Learner = figures.File, figures.InUse, figures.Quota, figures.IsLearner
		v.Busy = s.UnderMaintenance() || m.working.Load() || s.Maintenance().Open != nil
	}
	return v
}
