package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"regexp"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server/config"
)

const (
	// processPatience is how long commands wait for processes that need a quorum. The machine may be busy.
	processPatience = 30 * time.Second
	// lookTimeout is how long a process may take to describe itself.
	lookTimeout = 2 * time.Second
	// followInterval is the interval at which the engine looks for expired leases and for processes that have exited.
	followInterval = 200 * time.Millisecond
)

// Processes is a Cluster whose members are processes of Upkeep or etcd, in real time. Its Close leaves them running.
type Processes struct{ *Cluster }

// Drive returns a cluster without members, whose runner creates processes. Pass those that exist to Adopt. If s.Listen is nil, clients
// reach the members directly, and only those with endpoints of their own suffer faults and appear in the timeline.
func Drive(s Settings, r Runner) (Processes, error) {
	c, err := newCluster(s)
	if err != nil {
		return Processes{}, err
	}
	k := &processKind{Cluster: c, flags: config.Default()}
	if s.Configure != nil {
		s.Configure(k.flags)
	}
	c.kind, c.patience, c.runner, c.timeline.RealTime = k, processPatience, r, true
	c.lastNumber = s.Members // the last members may have been removed in an earlier run
	c.network.Store(memnet.New(1))
	k.relays.byNumber = map[int]*relay{}
	c.bubble = vclock.StartInRealTime()
	c.openLeases()
	c.beginTest(context.Background())
	k.following.Go(k.follow)
	return Processes{c}, nil
}

// Adopt lets commands control a member that the caller has created, and that may be running.
func (p Processes) Adopt(control Member) error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	defer p.serve()
	if number := control.Place().Number; number > p.settings.Members {
		if err := p.listen(number); err != nil {
			return err
		}
	}
	m, err := p.adopt(control)
	if err == nil {
		m.launched = true
	}
	return err
}

// WatchLogins returns a function that returns an error if a member has refused a call since then, because the password of root is unknown.
func (p Processes) WatchLogins() (refusal func() error) { return p.root.watch() }

// AsRoot returns the options with which a connection to a member logs in as commands do.
func (p Processes) AsRoot() []grpc.DialOption { return p.root.dialOptions() }

// attach puts a relay in front of a member that is a process, and prepares the clients of commands.
func (c *processKind) attach(m *member) error {
	m.Member, m.busy = relayed{m.Member, c, m}, m.hasTask
	m.look = func(ctx context.Context, _ bool) view {
		v := m.ask(ctx)
		v.Quota = cmp.Or(v.Quota, c.flags.QuotaBackendBytes) // etcd reports it only from 3.6 on
		return v
	}
	m.config = clientv3.Config{
		Endpoints: []string{m.Place().ClientURL}, TLS: c.settings.ClientTLS, Logger: zap.NewNop(),
		DialOptions: append(c.root.dialOptions(), nearby...),
	}
	return c.ensureRelay(m)
}

func (c *processKind) ensureRelay(m *member) error {
	c.relays.Lock()
	defer c.relays.Unlock()
	if c.relays.byNumber[m.number] != nil {
		return nil
	}
	r, err := c.openRelay(m)
	if err == nil {
		c.relays.byNumber[m.number] = r
	}
	return err
}

// nearby are the options for connections to a process on this machine. It is cheap to try again soon.
var nearby = []grpc.DialOption{grpc.WithNoProxy(), grpc.WithConnectParams(grpc.ConnectParams{
	Backoff: backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond}, MinConnectTimeout: 20 * time.Second,
})}

// relayed is a process whose relay shares its fate: clients lose their connections when the process ends, and hang while it is paused.
type relayed struct {
	Member
	c *processKind
	m *member
}

func (r relayed) Start() error {
	if err := r.c.ensureRelay(r.m); err != nil {
		return err
	}
	return cmp.Or(r.Member.Start(), r.c.syncPort(r.m))
}

// Stop also stops the relay gracefully, so that clients send their next requests to other members, as they would without a relay.
func (r relayed) Stop() error {
	relays := &r.c.relays
	relays.Lock()
	front := relays.byNumber[r.m.number]
	delete(relays.byNumber, r.m.number)
	relays.Unlock()
	front.serving.Go(front.calls.GracefulStop)
	defer front.close()
	defer r.c.network.Load().Crash(r.m.host)
	return cmp.Or(r.Member.Stop(), r.c.syncPort(r.m))
}

func (r relayed) Kill() error {
	network := r.c.network.Load()
	network.Crash(r.m.host)
	network.Rejoin(r.m.host)
	r.c.chronicle.Forget(r.m.name)
	return cmp.Or(r.Member.Kill(), r.c.syncPort(r.m))
}

func (r relayed) Pause() error {
	r.c.network.Load().Isolate(r.m.host)
	return r.Member.Pause()
}

func (r relayed) Resume() error {
	r.c.network.Load().Rejoin(r.m.host)
	return r.Member.Resume()
}

// syncPort keeps the ports in front of a process open only while the process runs, so that clients are refused as they
// would be without a relay.
func (c *processKind) syncPort(m *member) (err error) {
	c.ports.Lock()
	defer c.ports.Unlock()
	p, wanted := c.ports.byName[m.name], m.runs() || c.replacing.Load()
	switch {
	case c.ports.closed || p == nil:
		return nil
	case p.Listener == nil || p.closed != wanted:
	case wanted:
		err = c.reopenLocked(&p.entrance, func() (net.Listener, error) { return c.settings.Listen(m.number) })
	default:
		err = p.Close()
	}
	for _, client := range c.ports.programs {
		for _, e := range client.entrances {
			switch {
			case e.to != p || e.closed != wanted:
			case wanted:
				listen := func() (net.Listener, error) { return net.Listen("tcp", e.Addr().String()) }
				err = errors.Join(err, c.reopenLocked(e, listen))
			default:
				e.refuse()
			}
		}
	}
	return err
}

var alarmKind = regexp.MustCompile(`alarm:\s*(\w+)`)

// ask returns the view of a process. It does not use the methods of etcd's client, which would wait for a process that is not listening.
func (m *member) ask(ctx context.Context) view {
	if last := m.lastView.Load(); last != nil && m.blocked() {
		return *last
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	conn := m.Client().ActiveConnection()
	if conn.GetState() == connectivity.TransientFailure { // the process may have begun to listen since the last attempt
		conn.ResetConnectBackoff()
		brief, cancel := context.WithTimeout(ctx, followInterval)
		conn.WaitForStateChange(brief, connectivity.TransientFailure)
		cancel()
	}
	s, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return view{}
	}
	v := view{
		ID: s.GetHeader().GetMemberId(), Leader: s.Leader, Applied: s.RaftAppliedIndex, Revision: s.GetHeader().GetRevision(),
		Size: s.DbSize, SizeInUse: s.DbSizeInUse, Quota: s.DbSizeQuota, Learner: s.IsLearner,
	}
	for _, text := range s.Errors {
		if found := alarmKind.FindStringSubmatch(text); found != nil {
			v.Alarms = append(v.Alarms, found[1])
		}
	}
	list, _ := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{}) // a learner of etcd refuses; the others know the voters
	for _, listed := range list.GetMembers() {
		if !listed.IsLearner {
			v.Voters = append(v.Voters, listed.PeerURLs...)
		}
	}
	m.lastView.Store(&v)
	return v
}

// hasTask reports whether a process has a maintenance task that is open or in progress.
func (m *member) hasTask(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	s, _ := upkeeppb.NewUpkeepClient(m.Client().ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{}) // etcd has no such tasks
	return s.GetOpen() != nil || errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// follow notices what processes do by themselves, until the cluster is closed. Virtual members report such events.
func (c *processKind) follow() {
	hasRun := map[int]bool{} // the port of a process that is about to start for the first time must stay open
	for routine.Sleep(c.leases.ctx, followInterval) == nil {
		for _, m := range c.members() {
			if hasRun[m.number] = hasRun[m.number] || m.runs(); hasRun[m.number] {
				_ = c.syncPort(m) // if the port is taken, the start has reported that
			}
			if !m.runs() {
				c.network.Load().Crash(m.host)
			}
		}
		c.noticeExpiries(c.leases.ctx, lookTimeout)
	}
}

// checkTimeout returns how long the command "check" waits for the members to say which leases have expired. If an expected key has a lease,
// the result depends on their answer. Then "check" also waits for slow members, unless a command keeps them from answering.
func (c *processKind) checkTimeout(ctx context.Context) time.Duration {
	if c.changes.ExpectsLeasedKey() && c.majority(ctx) == nil && !slices.ContainsFunc(c.connected(), (*member).blocked) {
		return c.patience
	}
	return lookTimeout
}

// noticeExpiries adds the leases of clients that have expired on processes to the timeline.
func (c *processKind) noticeExpiries(ctx context.Context, timeout time.Duration) {
	c.noticing.Lock()
	defer c.noticing.Unlock()
	known := c.ledger.all()
	if len(known) == 0 || len(c.connected()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := c.client()
	listed, err := client.Leases(ctx)
	if err != nil {
		return
	}
	for _, lease := range listed.Leases {
		delete(known, int64(lease.ID))
	}
	for _, id := range slices.Sorted(maps.Keys(known)) {
		// This member may not have applied the grant yet. The leader answers the following request.
		if left, err := client.TimeToLive(ctx, clientv3.LeaseID(id)); err == nil && left.TTL < 0 {
			c.revoked(id)
		}
	}
}
