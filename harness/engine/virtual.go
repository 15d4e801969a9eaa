package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/tracing"
)

const (
	// The election timeout is the default. The heartbeat interval is twice the default, so that the command "advance"
	// has less work. That is safe, because a busy machine does not delay heartbeats in virtual time.
	heartbeat = 200 * time.Millisecond
	election  = time.Second
	// shortestLease is the shortest TTL of a lease. It is the same as in a cluster with default settings.
	shortestLease = 1500 * time.Millisecond
)

// quorumTimeout is how long commands wait, in virtual time, for something that needs a quorum, such as the election of
// a leader.
const quorumTimeout = 10 * time.Second

// Start starts a cluster in virtual time, and returns once all members serve clients.
func Start(s Settings) (*Cluster, error) {
	var beats vclock.Heartbeats
	c, err := newCluster(s, vclock.Start(s.Speed, beats.Init), virtualCommands)
	if err != nil {
		return nil, err
	}
	c.commands["advance"] = func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return jump(c, ctx, &beats, command)
	}
	c.prepare = func(ctx context.Context, command verbs.Command) { awaitClients(c, ctx, command) }
	c.end = func() (err error) {
		c.bubble.Run(func() { err = c.fleet.KillAll() })
		return err
	}
	c.fleet.Patience, c.fleet.Adopted = quorumTimeout, func(m *fleet.Member) error {
		p := ported{m.Control, m, c.path.Port(m.Number)}
		m.Control = p
		p.port.Attach(p)
		return nil
	}
	c.fleet.Audit = s.Audit
	c.fleet.Runner = &fleet.Machines{
		Founders: s.Members, Network: c.path.Network, Messages: c.messages, NewDir: c.files.newDir,
		Options: machine.Options{TLS: s.ClientTLS, ClientListener: c.path.MemberListener}, Audit: s.Audit,
		Configure: func(number int, cfg *config.Config) server.Options {
			c.configure(number, cfg)
			observe := func(tracing.Config) (tracing.Tracer, error) { return c.path.Port(number).Observer(), nil }
			return server.Options{
				Logger:    c.test.Timeline.Tap(cmp.Or(s.Logger, zap.NewNop()), cfg.Name),
				Event:     func(e raftnode.Event) { c.test.Members.Event(cfg.Name, e) },
				NewTicker: beats.Ticker, Clients: server.Clients{OpenTracer: observe}, Copied: s.Copied,
			}
		},
	}
	c.bubble.Run(func() {
		if err = c.found(context.Background()); err == nil {
			c.beginTest(context.Background())
		}
		if err == nil && (s.Load != nil || s.LoadByMember != nil) {
			c.startLoad()
		}
	})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.path.Serve()
	return c, nil
}

// configure sets the configuration of a virtual member. It is called at each start of the member.
func (c *Cluster) configure(number int, cfg *config.Config) {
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
	cfg.MayStartEmpty = true
	c.flags.Store(cfg)
	c.backups.use(cfg.Upkeep.BackupTo)
	cfg.AdvertiseClientURLs = []url.URL{*c.clientURL(number)}
	// Clients send and answer gRPC pings in real time, so limits in virtual time would be wrong for them.
	cfg.GRPCKeepAliveInterval, cfg.GRPCKeepAliveMinTime = 0, 0
	// The observer is installed as the member's tracer. If a call comes from a command, the observer makes it appear to
	// have a client certificate, so the member must accept client certificates.
	cfg.Tracing.Enabled = true
	cfg.ClientTLS.ClientCertAuth = true
}

// awaitClients keeps a command from overtaking the clients, which run in real time.
func awaitClients(c *Cluster, ctx context.Context, command verbs.Command) {
	switch {
	case command.Verb == "advance", command.Verb == "isolate", command.Verb == "disconnect":
		c.path.AwaitClients(ctx)
	case command.Verb == "step" && command.FromProgram:
		awaitRequest(c, ctx)
	case command.Verb == "defrag" && c.settings.LikeEtcd:
		vclock.Await(ctx, quorumTimeout, func() bool {
			return !slices.ContainsFunc(c.path.Ports(), (*clientpath.Port).Downloading)
		})
	}
}

var virtualCommands = map[string]commandFunc{
	"clock":   setClock,
	"hold":    hold,
	"release": release,
	"step":    step,

	"defrag": func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return defrag(c, ctx, command, func(m *fleet.Member) error {
			if c.settings.LikeEtcd && c.path.Port(m.Number).Downloading() { // virtual time would run without end
				return verbs.Conflict("a defragmentation would block %s until a client has read its snapshot; "+
					"end the download first, or let a client request the defragmentation", m.Name)
			}
			if command.By > 0 && !c.settings.LikeEtcd {
				return verbs.Impossible("defrag: only with --like etcd can the length of a defragmentation be set")
			}
			return nil
		})
	},
	"cut": onMember(func(ctx context.Context, f *fleet.Fleet, m *fleet.Member, command verbs.Command) (string, error) {
		if len(f.All()) == 1 {
			return "", verbs.Conflict("%s is the only member", m.Name)
		}
		return cut(ctx, f, m, command)
	}),
	"lose-messages": onMember(loseMessages),

	"message-delay": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		if command.By < 0 {
			return "", verbs.Conflict("a message cannot arrive before it was sent")
		}
		c.messages.SetDelay(command.By)
		return fmt.Sprintf("each message between members takes %v", command.By), nil
	},
	"delay": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		return fmt.Sprintf("message %d arrives %v later", command.Message, command.By),
			c.messages.Postpone(command.Message, command.By)
	},
	"drop": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		return fmt.Sprintf("message %d is lost", command.Message), c.messages.Drop(command.Message)
	},

	"fill-disk": onMember(func(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
		m.Machine.FillDisk()
		return "the disk of " + m.Name + " is full", nil
	}),
	"empty-disk": onMember(func(_ context.Context, _ *fleet.Fleet, m *fleet.Member, _ verbs.Command) (string, error) {
		m.Machine.EmptyDisk()
		return "the disk of " + m.Name + " has free space", nil
	}),
	"slow-disk": onMember(func(_ context.Context, _ *fleet.Fleet, m *fleet.Member, c verbs.Command) (string, error) {
		m.Machine.SlowDisk(c.By)
		return fmt.Sprintf("each sync of the disk of %s takes %v longer", m.Name, c.By), nil
	}),
	"damage": onMember(damage),
	"set-clock": onMember(func(_ context.Context, _ *fleet.Fleet, m *fleet.Member, c verbs.Command) (string, error) {
		m.Machine.SetClock(c.By)
		if c.By < 0 {
			return fmt.Sprintf("the wall clock of %s is %v behind", m.Name, -c.By), nil
		}
		return fmt.Sprintf("the wall clock of %s is %v ahead", m.Name, c.By), nil
	}),
}

func loseMessages(_ context.Context, f *fleet.Fleet, a *fleet.Member, command verbs.Command) (string, error) {
	b, err := peerOf(f, a, command.To)
	if err != nil {
		return "", err
	}
	broken := f.Runner.(*fleet.Machines).Network.Disconnect(*a.Machine.Host, *b.Machine.Host)
	return fmt.Sprintf("%d connections between %s and %s were broken", broken, a.Name, b.Name), nil
}

func setClock(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
	c.bubble.SetSpeed(command.Speed)
	if command.Speed == 0 {
		return "virtual time stands still", nil
	}
	return fmt.Sprintf("virtual time runs at %g times real time", command.Speed), nil
}

// jump is the command "advance" in virtual time.
func jump(c *Cluster, ctx context.Context, beats *vclock.Heartbeats, command verbs.Command) (string, error) {
	f, lastLed := c.fleet, time.Now()
	if len(f.Connected()) == len(f.All()) && f.AgreedLeader(ctx) != nil {
		beats.SetRare(true)
		defer beats.SetRare(false)
	}
	return advance(c, ctx, command, maxPollInterval, func(waited time.Duration) error {
		if f.AgreedLeader(ctx) != nil {
			lastLed = time.Now()
		} else if time.Since(lastLed) > longestElection {
			return cmp.Or(f.Majority(ctx), verbs.Conflict("there has been no leader for %v, although enough members "+
				"are running; undo the faults of the network and the disks", longestElection))
		}
		if waited <= longestWait {
			return nil
		}
		renewals := ""
		if command.Until == "key-gone" {
			renewals = c.test.Changes.RenewalsText()
		}
		return verbs.Conflict("the condition %s still does not hold after %v%s", command.Until, longestWait, renewals)
	})
}
