package engine

import (
	"context"
	"errors"
	"maps"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/harness/recording"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Cluster executes commands on virtual members or on processes. Its methods may be called concurrently.
type Cluster struct {
	settings Settings
	bubble   *vclock.Bubble
	fleet    *fleet.Fleet
	path     *clientpath.Path
	test     *history.Test
	backups  repositories

	// Start and Drive set these fields for their kind of members.
	commands map[string]commandFunc
	prepare  func(context.Context, verbs.Command) // runs outside of the bubble, before a command waits for its turn
	end      func() error                         // runs after the ports were closed
	flags    atomic.Pointer[config.Config]        // of the members
	messages *fleet.Messages                      // only virtual members send any

	// turn is a lock that a command holds while it runs. It is a channel, so that a caller can stop waiting when its
	// context ends. It guards the following fields.
	turn        chan struct{}
	disturber   disturber
	files       files
	roles       verbs.Roles
	founded     time.Time
	stoodBefore time.Duration // the standstill of the clock before this test
	addedFlags  []addedFlags  // in the order of the restarts
	resetAsked  time.Time     // see Settings.KeepsData
	resets      int
}

var _ verbs.Cluster = (*Cluster)(nil)

// Parts are the parts of a cluster.
type Parts struct {
	Fleet    *fleet.Fleet
	Messages *fleet.Messages
	Path     *clientpath.Path
	Test     *history.Test
}

// Parts returns the parts of the cluster, for their tests.
func (c *Cluster) Parts() Parts {
	return Parts{Fleet: c.fleet, Messages: c.messages, Path: c.path, Test: c.test}
}

// newCluster returns a cluster without members, whose ports are open but not served yet.
func newCluster(s Settings, bubble *vclock.Bubble, own map[string]commandFunc) (*Cluster, error) {
	c := &Cluster{settings: s, bubble: bubble, turn: make(chan struct{}, 1), commands: maps.Clone(commands)}
	maps.Copy(c.commands, own)
	c.fleet, c.messages = &fleet.Fleet{Imitates: s.LikeEtcd, TLS: s.ClientTLS}, fleet.NewMessages(recording.New())
	c.files = files{dir: s.DataDir, durable: s.KeepsData, snapshots: map[string]string{}}
	c.backups = repositories{open: s.OpenBackups, own: map[string]bool{}}
	if s.OpenBackups == nil {
		c.backups.open = backup.OpenStore
	}
	c.test = history.NewTest(c.fleet.Holder, s.Observed)
	if s.Report != nil {
		c.test.Timeline.News = &history.News{Tell: s.Report}
	}
	var network *memnet.Network
	bubble.Run(func() { network = memnet.New(1) }) // waiting for a channel from outside would stop virtual time
	c.path = clientpath.New(clientpath.Config{
		Bubble: bubble, Network: network, Test: c.test, Disturber: &c.disturber,
		ShowSizes: c.showSizes, Compacted: c.followDeletion,
		Listen: s.Listen, PortTLS: s.PortTLS, StrictLeases: s.StrictLeases, LikeEtcd: s.LikeEtcd,
		LongestAdvance: s.LongestAdvance, HangUpTime: s.HangUpTime, ClientTime: s.ClientTime,
		Faults: faults.New(faults.Config{
			Timeline: &c.test.Timeline, Traffic: c.test.Traffic,
			Seed: s.Seed, Schedule: s.Schedule, Requested: s.Requested, Noted: s.Noted,
		}),
	})
	c.test.Timeline.RealTime, c.test.Members.Revoked = bubble.RealTime(), c.path.Leases.Ended
	c.disturber = disturber{fleet: c.fleet, path: c.path, test: c.test, undo: c.undo}
	for number := 1; number <= s.Members; number++ {
		if err := c.path.Open(number, fleet.NameOf(number)); err != nil {
			defer bubble.Stop()
			return nil, errors.Join(err, c.path.Close())
		}
	}
	return c, nil
}

// Supports implements verbs.Cluster.
func (c *Cluster) Supports(v verbs.Verb) bool {
	return c == nil || c.commands[v.Name] != nil
}

// Do implements verbs.Cluster. Commands run one after the other.
func (c *Cluster) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	answer, err := Execute(ctx, c, command)
	return answer.Text, err
}

// Answer is the result of a command.
type Answer struct {
	Text string
	// Member is the number of the member that the command names, also if it names it by its role.
	Member int
}

// Execute is like Do, for callers that act on the answer.
func Execute(ctx context.Context, c *Cluster, command verbs.Command) (answer Answer, err error) {
	if err := verbs.Supported(c, command); err != nil {
		return Answer{}, err
	}
	c.prepare(ctx, command)
	if command.Verb == "lead" && command.FromProgram && c.settings.LikeEtcd {
		defer c.path.Handover.Linger(ctx, virtualtime.Real())
	}
	if command.Verb == "heal" {
		defer c.path.AwaitNotifications(ctx)
	}
	answer.Text, err = c.command(ctx, func(ctx context.Context) (string, error) {
		return c.test.Command(command, func() (string, error) {
			return c.path.Bridge(ctx, command, func(ctx context.Context) (string, error) {
				resolved, err := c.resolve(ctx, command)
				if err != nil {
					return "", err
				}
				answer.Member = resolved.Member
				return c.perform(ctx, resolved)
			})
		})
	})
	return answer, err
}

// resolve replaces the roles in a command with the numbers of members. The caller must have the turn.
func (c *Cluster) resolve(ctx context.Context, command verbs.Command) (verbs.Command, error) {
	return c.roles.Resolve(command, func() ([]verbs.MemberStatus, error) {
		_, err := c.fleet.LeaderOfMajority(ctx)
		members := c.status(ctx).Members
		if len(members) == 1 {
			members[0].Cut = false // a cut has no effect on the only member
		}
		return members, err
	})
}

// perform executes a command that names its members by number. The caller must have the turn.
func (c *Cluster) perform(ctx context.Context, command verbs.Command) (string, error) {
	switch name := fleet.NameOf(command.Member); command.Verb {
	case "kill", "stop", "pause", "cut":
		c.test.Timeline.News.Lose(name)
	case "resume", "join":
		c.test.Timeline.News.Regain(name)
	}
	return c.commands[command.Verb](c, ctx, command)
}

var errNoPassword = verbs.Impossible("%v; set ETCDCTL_USER=root:PASSWORD, or log in once through the endpoints "+
	"from the command client", fleet.ErrNoPassword)

// Offer supplies a login for the commands that members refuse while authentication is enabled.
func (c *Cluster) Offer(login fleet.Login) { c.fleet.Root.Offer(login) }

// command waits until no other command runs, and then runs fn in the bubble. If ctx ends, the context of fn ends, too.
func (c *Cluster) command(ctx context.Context, fn func(context.Context) (string, error)) (said string, err error) {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	defer func() { <-c.turn }()
	defer c.path.Serve()
	cancelled := make(chan func(), 1)
	returned := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		select {
		case cancel := <-cancelled:
			c.bubble.Do(cancel)
		case <-returned:
		}
	})
	defer stop()
	defer close(returned)
	c.bubble.Run(func() {
		inner, cancel := context.WithCancel(context.Background())
		defer cancel()
		cancelled <- cancel
		c.fleet.Reap()
		said, err = fn(inner)
	})
	c.files.sweep()
	c.path.AwaitHangUps()
	if errors.Is(err, fleet.ErrNoPassword) {
		return "", errNoPassword
	}
	if err != nil && !errors.As(err, new(*verbs.Error)) && ctx.Err() == nil {
		return "", verbs.Conflict("%v", err)
	}
	return said, err
}

// Close disconnects all clients and ends virtual members at once.
func (c *Cluster) Close() error {
	// Wait for the running command. Close never releases this lock, so no other command can start.
	c.turn <- struct{}{}
	defer c.files.close()
	defer c.bubble.Stop()
	return errors.Join(c.path.Close(), c.end())
}

// ported connects a member to its port. It is the member's fleet.Control, and the port's clientpath.Member.
type ported struct {
	fleet.Control
	member *fleet.Member
	port   *clientpath.Port
}

func (p ported) Start() error {
	err := p.Control.Start()
	p.port.SetDown(err != nil)
	return err
}

func (p ported) Stop() error { p.port.SetDown(true); return p.Control.Stop() }
func (p ported) Kill() error { p.port.SetDown(true); return p.Control.Kill() }

func (p ported) host() string             { return machine.HostOf(p.member.Number - 1) }
func (p ported) Address() string          { return net.JoinHostPort(p.host(), strconv.Itoa(machine.ClientPort)) }
func (p ported) Blocked() bool            { return p.member.Blocked() }
func (p ported) Client() *clientv3.Client { return p.member.Client() }

func (ported) Accepts() bool { return true }

func (p ported) BlockBy(ctx context.Context, length time.Duration, defragment func() error) (time.Time, error) {
	err := p.member.BlockBy(ctx, length, defragment)
	return p.member.BlockedUntil(), err
}
