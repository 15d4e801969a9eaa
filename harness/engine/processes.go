package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/relay"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
)

const (
	// processPatience is how long commands wait for processes that need a quorum. The machine may be busy.
	processPatience = 30 * time.Second
	// followInterval is the interval at which the engine looks for expired leases and for processes that have exited.
	followInterval = 200 * time.Millisecond
)

// Processes drives members that are processes of Upkeep or etcd, in real time. Cluster.Close leaves them running.
type Processes struct {
	Cluster *Cluster
	// noticing is held by noticeExpiries, so that the command "check" does not overtake an expiry that is being
	// recorded.
	noticing sync.Mutex
	relays   sync.Map // by the numbers of the members
}

// Drive returns a cluster without members, whose runner creates processes. Pass those that exist to Adopt. If s.Listen
// is nil, clients reach the members directly, and only those with endpoints of their own suffer faults and appear in
// the timeline.
func Drive(s Settings, r fleet.Runner) (*Processes, error) {
	c, err := newCluster(s, vclock.StartInRealTime(), processCommands)
	if err != nil {
		return nil, err
	}
	if c.flags.Store(config.Default()); s.Configure != nil {
		s.Configure(c.flags.Load())
	}
	c.backups.use(c.flags.Load().Upkeep.BackupTo)
	p := &Processes{Cluster: c}
	c.fleet.Runner, c.fleet.Patience, c.fleet.Adopted, c.prepare = r, processPatience, p.attach, p.prepare
	c.fleet.LastNumber = s.Members // the last members may have been removed in an earlier run
	ctx, cancel := context.WithCancel(context.Background())
	c.beginTest(ctx)
	var following sync.WaitGroup
	following.Go(func() { p.follow(ctx) })
	c.end = func() error {
		cancel()
		following.Wait()
		for _, front := range p.relays.Range {
			front.(*relay.Relay).Close()
		}
		for _, m := range c.fleet.All() {
			m.CloseClient()
		}
		return nil
	}
	return p, nil
}

// Adopt lets commands control a member that the caller has created, and that may be running.
func (p *Processes) Adopt(control fleet.Control) error {
	c, number := p.Cluster, control.Place().Number
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	defer c.path.Serve()
	err := c.path.Open(number, fleet.NameOf(number))
	if err == nil {
		_, err = c.fleet.Adopt(control)
	}
	return err
}

// WatchLogins returns a function that returns an error if a member has refused a call since then, because the password
// of root is unknown.
func (p *Processes) WatchLogins() (refusal func() error) {
	refused := p.Cluster.fleet.Root.Watch()
	return func() error {
		if refused() != nil {
			return errNoPassword
		}
		return nil
	}
}

// AsRoot returns the options with which a connection to a member logs in as commands do.
func (p *Processes) AsRoot() []grpc.DialOption { return p.Cluster.fleet.Root.DialOptions() }

// Logged adds a line from the log of a process to the timeline, if it matters to a test.
func (c *Cluster) Logged(number int, line string) { c.test.Members.Printed(fleet.NameOf(number), line) }

// attach puts a relay between a process and its port.
func (p *Processes) attach(m *fleet.Member) error {
	c := p.Cluster
	r := relayed{ported{m.Control, m, c.path.Port(m.Number)}, c.path, &p.relays, c.flagsOf, relay.Config{
		Member: m, Fleet: c.fleet, Observer: c.path.Port(m.Number).Observer(),
		MemberTLS: c.settings.MemberTLS, ClientTLS: c.settings.ClientTLS, Identities: c.settings.Identities,
	}}
	m.Control = r
	r.port.Attach(r)
	if former, ok := p.relays.LoadAndDelete(m.Number); ok {
		former.(*relay.Relay).Close()
	}
	return r.open()
}

// relayed is a process whose relay shares its fate: clients lose their connections when the process ends, and hang
// while it is paused.
type relayed struct {
	ported
	path    *clientpath.Path
	relays  *sync.Map
	flagsOf func(member int) *config.Config
	config  relay.Config
}

// open opens the relay, unless one with the current flags of the process is open.
func (r relayed) open() error {
	r.config.Flags = r.flagsOf(r.member.Number)
	if former, ok := r.relays.Load(r.member.Number); ok {
		if former.(*relay.Relay).Flags == r.config.Flags {
			return nil
		}
		r.relays.Delete(r.member.Number)
		former.(*relay.Relay).Close()
	}
	l, err := r.path.Network.Listen(r.Address())
	if err != nil {
		return err
	}
	front, err := relay.Open(r.path.MemberListener(l), r.config)
	if err == nil {
		r.relays.Store(r.member.Number, front)
	}
	return err
}

func (r relayed) Start() error {
	if err := r.open(); err != nil {
		return err
	}
	return cmp.Or(r.ported.Start(), r.port.Sync())
}

func (r relayed) Stop() error {
	r.port.SetDown(true)
	front, _ := r.relays.LoadAndDelete(r.member.Number)
	front.(*relay.Relay).Drain()
	defer front.(*relay.Relay).Close()
	defer r.path.Network.Crash(r.host())
	return cmp.Or(r.Control.Stop(), r.port.Sync())
}

func (r relayed) Kill() error {
	r.port.SetDown(true)
	r.path.Network.Crash(r.host())
	r.path.Network.Rejoin(r.host())
	r.path.Test.Members.Forget(r.member.Name)
	return cmp.Or(r.Control.Kill(), r.port.Sync())
}

func (r relayed) Pause() error  { r.path.Network.Isolate(r.host()); return r.Control.Pause() }
func (r relayed) Resume() error { r.path.Network.Rejoin(r.host()); return r.Control.Resume() }
func (r relayed) Accepts() bool { return r.member.Runs() }

// follow notices what processes do by themselves, until the cluster is closed. Virtual members report such events.
func (p *Processes) follow(ctx context.Context) {
	c := p.Cluster
	hasRun := map[int]bool{} // the port of a process that is about to start for the first time must stay open
	for routine.Sleep(ctx, followInterval) == nil {
		for _, m := range c.fleet.All() {
			if hasRun[m.Number] = hasRun[m.Number] || m.Runs(); hasRun[m.Number] {
				_ = m.Control.(relayed).port.Sync() // if the port is taken, the start has reported that
			}
			if !m.Runs() {
				c.path.Network.Crash(m.Control.(relayed).host())
			}
		}
		p.noticeExpiries(ctx, fleet.LookTimeout)
	}
}

func (p *Processes) prepare(ctx context.Context, command verbs.Command) {
	switch command.Verb {
	case "check":
		p.noticeExpiries(ctx, p.checkTimeout(ctx))
	case "timeline":
		p.noticeExpiries(ctx, fleet.LookTimeout)
	}
}

// checkTimeout returns how long the command "check" waits for the members to say which leases have expired. If an
// expected key has a lease, the result depends on their answer. Then "check" also waits for slow members, unless a
// command keeps them from answering.
func (p *Processes) checkTimeout(ctx context.Context) time.Duration {
	c := p.Cluster
	if c.test.Changes.ExpectsLeasedKey() && c.fleet.Majority(ctx) == nil &&
		!slices.ContainsFunc(c.fleet.Connected(), (*fleet.Member).Blocked) {
		return c.fleet.Patience
	}
	return fleet.LookTimeout
}

// noticeExpiries adds the leases of clients that have expired on processes to the timeline.
func (p *Processes) noticeExpiries(ctx context.Context, timeout time.Duration) {
	c := p.Cluster
	p.noticing.Lock()
	defer p.noticing.Unlock()
	known := c.path.Leases.IDs()
	if len(known) == 0 || len(c.fleet.Connected()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := c.fleet.Client()
	listed, err := client.Leases(ctx)
	if err != nil {
		return
	}
	alive := map[int64]bool{}
	for _, lease := range listed.Leases {
		alive[int64(lease.ID)] = true
	}
	for _, id := range slices.DeleteFunc(known, func(id int64) bool { return alive[id] }) {
		// This member may not have applied the grant yet. The leader answers the following request.
		if left, err := client.TimeToLive(ctx, clientv3.LeaseID(id)); err == nil && left.TTL < 0 {
			c.path.Leases.Ended(id)
		}
	}
}
