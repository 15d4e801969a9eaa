package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// virtualKind is the kind of members that run in this process, in virtual time.
type virtualKind struct {
	*Cluster
	beats vclock.Heartbeats
}

func (k *virtualKind) lookup(verb string) commandFunc {
	switch verb {
	case "advance":
		return k.advanceTime
	case "status":
		return func(_ *Cluster, ctx context.Context, _ verbs.Command) (string, error) {
			return table(k.statusWithClock(ctx)), nil
		}
	}
	if own := virtualCommands[verb]; own != nil {
		return own
	}
	return commands[verb]
}

var virtualCommands = map[string]commandFunc{
	"clock":   (*Cluster).setClock,
	"hold":    (*Cluster).hold,
	"release": (*Cluster).release,
	"step":    (*Cluster).step,

	"defrag": func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return c.defrag(ctx, command, func([]*member) error {
			if command.By > 0 && !c.settings.LikeEtcd {
				return verbs.Impossible("defrag: only with --like etcd can the length of a defragmentation be set")
			}
			return nil
		})
	},
	"cut": onMember(func(c *Cluster, ctx context.Context, m *member, command verbs.Command) (string, error) {
		if len(c.members()) == 1 {
			return "", verbs.Conflict("%s is the only member", m.name)
		}
		return c.cut(ctx, m, command)
	}),
	"lose-messages": onPair(func(c *Cluster, a, b *member, _ verbs.Command) (string, error) {
		return fmt.Sprintf("%d connections between %s and %s were broken", c.network.Load().Disconnect(a.host, b.host), a.name, b.name), nil
	}),

	"message-delay": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		if command.By < 0 {
			return "", verbs.Conflict("a message cannot arrive before it was sent")
		}
		c.post.setDelay(command.By)
		return fmt.Sprintf("each message between members takes %v", command.By), nil
	},
	"delay": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		return fmt.Sprintf("message %d arrives %v later", command.Message, command.By), c.post.retard(command.Message, command.By)
	},
	"drop": func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		return fmt.Sprintf("message %d is lost", command.Message), c.post.drop(command.Message)
	},

	"fill-disk": onMember(func(_ *Cluster, _ context.Context, m *member, _ verbs.Command) (string, error) {
		m.machine.FillDisk()
		return "the disk of " + m.name + " is full", nil
	}),
	"empty-disk": onMember(func(_ *Cluster, _ context.Context, m *member, _ verbs.Command) (string, error) {
		m.machine.EmptyDisk()
		return "the disk of " + m.name + " has free space", nil
	}),
	"slow-disk": onMember(func(_ *Cluster, _ context.Context, m *member, command verbs.Command) (string, error) {
		m.machine.SlowDisk(command.By)
		return fmt.Sprintf("each sync of the disk of %s takes %v longer", m.name, command.By), nil
	}),
	"damage": onMember((*Cluster).damage),
	"set-clock": onMember(func(_ *Cluster, _ context.Context, m *member, command verbs.Command) (string, error) {
		m.machine.SetClock(command.By)
		if command.By < 0 {
			return fmt.Sprintf("the wall clock of %s is %v behind", m.name, -command.By), nil
		}
		return fmt.Sprintf("the wall clock of %s is %v ahead", m.name, command.By), nil
	}),
}

func (k *virtualKind) advanceTime(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	lastLed := time.Now()
	if c.healthy(ctx) {
		k.beats.SetRare(true)
		defer k.beats.SetRare(false)
	}
	return c.advance(ctx, command, longestLook, func(waited time.Duration) error {
		if c.hasLeader(ctx) {
			lastLed = time.Now()
		} else if time.Since(lastLed) > longestElection {
			return cmp.Or(c.majority(ctx), verbs.Conflict("there has been no leader for %v, although enough members "+
				"are running; undo the faults of the network and the disks", longestElection))
		}
		if waited > longestWait {
			return verbs.Conflict("the condition %s still does not hold after %v", command.Until, longestWait)
		}
		return nil
	})
}

func (k *virtualKind) prepare(ctx context.Context, command verbs.Command) {
	switch {
	case command.Verb == "advance":
		k.awaitClients(ctx)
	case command.Verb == "step" && command.FromProgram:
		k.awaitRequest(ctx)
	case command.Verb == "defrag" && k.settings.LikeEtcd:
		await(ctx, quorumTimeout, func() bool { return !slices.ContainsFunc(k.members(), (*member).downloading) })
	}
}

func (k *virtualKind) status(ctx context.Context) (s verbs.Status, err error) {
	_, err = k.command(ctx, func(ctx context.Context) (string, error) {
		s = k.statusWithClock(ctx)
		return "", nil
	})
	return s, err
}

func (k *virtualKind) statusWithClock(ctx context.Context) verbs.Status {
	now := time.Now()
	s := k.Cluster.status(ctx)
	s.Time, s.Speed, s.Held = &now, new(k.bubble.Speed()), k.bubble.Held()
	for i, m := range s.Members {
		if m.State == string(Starting) {
			s.Members[i].State = string(Serving) // it answers requests that need no quorum
		}
	}
	return s
}

func (*virtualKind) attach(m *member) error {
	v := m.Member.(*virtualMember)
	m.machine, m.look, m.config = v.machine, v.look, v.machine.ClientConfig()
	m.busy = func(ctx context.Context) bool { return m.view(ctx).Busy }
	return nil
}

func (*virtualKind) accepts(*member) bool { return true }

func (*virtualKind) runsEtcd(context.Context, *clientv3.Client) bool { return false }

func (k *virtualKind) repair(context.Context) bool {
	for _, m := range k.members() {
		m.machine.EmptyDisk()
		m.machine.SlowDisk(0)
		m.machine.SetClock(0)
	}
	return true
}

// beginTest waits for a heartbeat, so that an election takes at least the election timeout.
func (k *virtualKind) beginTest() {
	if !k.settings.BeginAtOnce {
		time.Sleep(heartbeat - time.Since(k.founded)%heartbeat)
	}
}

func (k *virtualKind) close() (err error) {
	k.bubble.Run(func() {
		err = k.killAll()
		k.endLeases()
	})
	k.bubble.Stop()
	return err
}
