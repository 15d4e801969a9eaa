package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
)

// Supports implements verbs.Cluster.
func (c *Cluster) Supports(v verbs.Verb) bool {
	return c == nil || c.kind.lookup(v.Name) != nil
}

// Do implements verbs.Cluster. Commands run one after the other.
func (c *Cluster) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	if err := verbs.Supported(c, command); err != nil {
		return "", err
	}
	c.kind.prepare(ctx, command)
	if command.Verb == "lead" && command.FromProgram && c.settings.LikeEtcd {
		c.handover.from.Store(nil) // a schedule may have moved leadership
		defer c.handover.linger(ctx, virtualtime.Real())
	}
	return c.command(ctx, func(ctx context.Context) (string, error) {
		return c.chronicleCommand(command, func() (string, error) {
			resolved, err := c.roles.Resolve(command, func() ([]verbs.MemberStatus, error) {
				_, err := c.leaderOfMajority(ctx)
				members := c.status(ctx).Members
				if len(members) == 1 {
					members[0].Cut = false // see cutOff
				}
				return members, err
			})
			if err != nil {
				return "", err
			}
			return c.perform(ctx, resolved)
		})
	})
}

// perform executes a command that names its members by number. The caller must have the turn.
func (c *Cluster) perform(ctx context.Context, command verbs.Command) (string, error) {
	return c.kind.lookup(command.Verb)(c, ctx, command)
}

// command waits until no other command runs, and then runs fn in the bubble. If ctx ends, the context of fn ends, too.
func (c *Cluster) command(ctx context.Context, fn func(context.Context) (string, error)) (said string, err error) {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	defer func() { <-c.turn }()
	defer c.serve()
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
		c.killStopped()
		said, err = fn(inner)
	})
	c.removeOldData()
	c.awaitHangUps()
	if err != nil && !errors.As(err, new(*verbs.Error)) && ctx.Err() == nil {
		return "", verbs.Conflict("%v", err) // a member has rejected the command
	}
	return said, err
}

// killStopped cleans up after the members that have stopped by themselves.
func (c *Cluster) killStopped() {
	for _, m := range c.members() {
		if m.launched && !m.runs() {
			_ = c.end(m, m.Kill) // the next start reports a problem with the member's files
		}
	}
}

type commandFunc func(*Cluster, context.Context, verbs.Command) (string, error)

// commands are the same for virtual members and for processes, unless their kind has its own version.
var commands = map[string]commandFunc{
	"status": func(c *Cluster, ctx context.Context, _ verbs.Command) (string, error) {
		return table(c.status(ctx)), nil
	},
	"reset": (*Cluster).reset,

	"timeline": (*Cluster).showTimeline,
	"expect":   (*Cluster).expect,
	"check":    (*Cluster).check,

	"start":   onMember((*Cluster).start),
	"stop":    onMember((*Cluster).stop),
	"restart": onMember((*Cluster).restart),
	"kill":    onMember((*Cluster).kill),
	"pause":   onMember((*Cluster).pause),
	"resume":  onMember((*Cluster).resume),
	"wipe":    onMember((*Cluster).wipe),

	"client":  (*Cluster).addProgram,
	"crash":   (*Cluster).crash,
	"isolate": (*Cluster).isolate,
	"fail":    (*Cluster).fail,

	"disconnect": (*Cluster).disconnect,

	"cut":  onMember((*Cluster).cut),
	"join": onMember((*Cluster).join),
	"heal": (*Cluster).heal,
	"slow-link": onPair(func(c *Cluster, a, b *member, command verbs.Command) (string, error) {
		c.runner.Slow(a.name, b.name, command.By)
		return fmt.Sprintf("messages between %s and %s take %v", a.name, b.name, command.By), nil
	}),
	"narrow-link": onMember(func(c *Cluster, _ context.Context, m *member, command verbs.Command) (string, error) {
		c.runner.Limit(m.name, command.Rate)
		if command.Rate == 0 {
			return "the links of " + m.name + " have no limit", nil
		}
		return fmt.Sprintf("each link of %s carries %d bytes per second", m.name, command.Rate), nil
	}),

	"add":     (*Cluster).add,
	"promote": withMajority(onRunning((*Cluster).promote)),
	"remove":  withMajority(onMember((*Cluster).remove)),
	"lead":    withMajority(onRunning((*Cluster).lead)),

	"alarm":   withMajority((*Cluster).alarm),
	"disarm":  withMajority((*Cluster).disarm),
	"compact": withMajority((*Cluster).compact),

	"snapshot": withMajority((*Cluster).snapshot),
	"restore":  (*Cluster).restore,
}

type memberFunc func(*Cluster, context.Context, *member, verbs.Command) (string, error)

// member returns the member with the given number.
func (c *Cluster) member(number int) (*member, error) {
	var names []string
	for _, m := range c.members() {
		if m.number == number {
			return m, nil
		}
		names = append(names, m.name)
	}
	return nil, &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no member %d; the members are %s", number, strings.Join(names, ", "))}
}

func onMember(do memberFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		m, err := c.member(command.Member)
		if err != nil {
			return "", err
		}
		return do(c, ctx, m, command)
	}
}

// onRunning is like onMember, but the command returns an error if the member is stopped, paused or cut off.
func onRunning(do memberFunc) commandFunc {
	return onMember(func(c *Cluster, ctx context.Context, m *member, command verbs.Command) (string, error) {
		if err := c.mustRun(m); err != nil {
			return "", err
		}
		if c.cutOff(m) {
			return "", verbs.Conflict("%s is cut off; join it first", m.name)
		}
		return do(c, ctx, m, command)
	})
}

func onPair(do func(c *Cluster, a, b *member, command verbs.Command) (string, error)) commandFunc {
	return onMember(func(c *Cluster, _ context.Context, a *member, command verbs.Command) (string, error) {
		b, err := c.member(command.To)
		if err == nil && a == b {
			err = verbs.Conflict("%s has no link to itself; name two members", a.name)
		}
		if err != nil {
			return "", err
		}
		return do(c, a, b, command)
	})
}

func (c *Cluster) mustRun(m *member) error {
	switch {
	case !m.runs():
		return verbs.Conflict("%s is stopped; start it first", m.name)
	case m.paused.Load():
		return verbs.Conflict("%s is paused; resume it first", m.name)
	}
	return nil
}

// longestChange is the maximum virtual time for a command that changes the replicated state. With a full disk, it might
// otherwise never end.
const longestChange = time.Minute

// withMajority is for commands that change the replicated state. The command returns an error if a majority is missing.
func withMajority(do commandFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		if err := c.majority(ctx); err != nil {
			return "", err
		}
		limited, cancel := context.WithTimeout(ctx, longestChange)
		defer cancel()
		said, err := do(c, limited, command)
		if err != nil && ctx.Err() == nil && limited.Err() != nil {
			return "", verbs.Conflict("%s has not finished within %v; undo the faults of the disks and the network", command.Verb, longestChange)
		}
		return said, err
	}
}
