package virtual

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// Supports implements verbs.Cluster.
func (c *Cluster) Supports(v verbs.Verb) bool { return commands[v.Name] != nil }

// Do implements verbs.Cluster. Commands run one after the other.
func (c *Cluster) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	do := commands[command.Verb]
	if do == nil {
		return "", &verbs.Error{Code: http.StatusNotImplemented, Message: command.Verb + " is not possible in virtual time"}
	}
	switch {
	case command.Verb == "advance":
		c.awaitClients(ctx)
	case command.Verb == "step" && command.FromProgram:
		c.awaitRequest(ctx)
	}
	return c.command(ctx, func(ctx context.Context) (string, error) {
		return c.chronicleCommand(command, func() (string, error) {
			resolved, err := c.roles.Resolve(command, func() ([]verbs.MemberStatus, error) {
				_, err := c.leaderOfMajority(ctx)
				return c.status().Members, err
			})
			if err != nil {
				return "", err
			}
			return do(c, ctx, resolved)
		})
	})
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
	var refused error
	cancelled := make(chan func(), 1)
	returned := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		select {
		case cancel := <-cancelled:
			c.bubble.do(cancel)
		case <-returned:
		}
	})
	defer stop()
	defer close(returned)
	failed := c.try(func() {
		inner, cancel := context.WithCancel(context.Background())
		defer cancel()
		cancelled <- cancel
		c.killStopped()
		said, refused = fn(inner)
	})
	c.removeOldData()
	c.awaitHangUps()
	err = cmp.Or(refused, failed)
	if err != nil && !errors.As(err, new(*verbs.Error)) && ctx.Err() == nil {
		return "", verbs.Conflict("%v", err) // a member has rejected the command, or package tests/cluster has reported a failure
	}
	return said, err
}

// killStopped ends the members that have stopped by themselves. Package tests/cluster considers them as running until they are
// killed, and would wait for them.
func (c *Cluster) killStopped() {
	for _, m := range c.cluster.Members() {
		if m.Running() && !runs(m) {
			c.setDown(m, true)
			m.Kill()
		}
	}
}

type commandFunc func(*Cluster, context.Context, verbs.Command) (string, error)

var commands = map[string]commandFunc{
	"status":  func(c *Cluster, _ context.Context, _ verbs.Command) (string, error) { return table(c.status()), nil },
	"advance": (*Cluster).advance,
	"clock":   (*Cluster).setClock,
	"hold":    (*Cluster).hold,
	"release": (*Cluster).release,
	"step":    (*Cluster).step,
	"reset":   (*Cluster).reset,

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

	"cut":  onMember((*Cluster).cut),
	"join": onMember((*Cluster).join),
	"heal": (*Cluster).heal,
	"slow-link": onPair(func(c *Cluster, a, b *cluster.Member, command verbs.Command) (string, error) {
		c.cluster.SlowLink(a, b, command.By, 0)
		return fmt.Sprintf("messages between %s and %s take %v", a.Name, b.Name, command.By), nil
	}),
	"narrow-link": onMember(func(c *Cluster, m *cluster.Member, command verbs.Command) (string, error) {
		c.cluster.NarrowLink(m, command.Rate)
		if command.Rate == 0 {
			return "the links of " + m.Name + " have no limit", nil
		}
		return fmt.Sprintf("each link of %s carries %d bytes per second", m.Name, command.Rate), nil
	}),
	"lose-messages": onPair(func(c *Cluster, a, b *cluster.Member, _ verbs.Command) (string, error) {
		return fmt.Sprintf("%d connections between %s and %s were broken", c.cluster.LoseMessages(a, b), a.Name, b.Name), nil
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

	"fill-disk": onMember(func(_ *Cluster, m *cluster.Member, _ verbs.Command) (string, error) {
		m.FillDisk()
		return "the disk of " + m.Name + " is full", nil
	}),
	"empty-disk": onMember(func(_ *Cluster, m *cluster.Member, _ verbs.Command) (string, error) {
		m.EmptyDisk()
		return "the disk of " + m.Name + " has free space", nil
	}),
	"slow-disk": onMember(func(_ *Cluster, m *cluster.Member, command verbs.Command) (string, error) {
		m.SlowDisk(command.By)
		return fmt.Sprintf("each sync of the disk of %s takes %v longer", m.Name, command.By), nil
	}),
	"damage": onMember((*Cluster).damage),
	"set-clock": onMember(func(_ *Cluster, m *cluster.Member, command verbs.Command) (string, error) {
		m.SetClock(command.By)
		if command.By < 0 {
			return fmt.Sprintf("the wall clock of %s is %v behind", m.Name, -command.By), nil
		}
		return fmt.Sprintf("the wall clock of %s is %v ahead", m.Name, command.By), nil
	}),

	"add": withMajority((*Cluster).add),
	"promote": withMajority(onRunning(func(_ *Cluster, m *cluster.Member, _ verbs.Command) (string, error) {
		m.Promote()
		return m.Name + " is a voter", nil
	})),
	"remove": withMajority(onMember((*Cluster).remove)),
	"lead": withMajority(onRunning(func(c *Cluster, m *cluster.Member, _ verbs.Command) (string, error) {
		c.cluster.MoveLeader(m)
		return m.Name + " is the leader", nil
	})),

	"alarm":   withMajority((*Cluster).alarm),
	"disarm":  withMajority((*Cluster).disarm),
	"compact": withMajority((*Cluster).compact),
	"defrag":  (*Cluster).defrag,
}

type memberFunc func(*Cluster, *cluster.Member, verbs.Command) (string, error)

// member returns the member with the given number.
func (c *Cluster) member(number int) (*cluster.Member, error) {
	var names []string
	for _, m := range c.cluster.Members() {
		if m.Name == nameOf(number) {
			return m, nil
		}
		names = append(names, m.Name)
	}
	return nil, &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no member %d; the members are %s", number, strings.Join(names, ", "))}
}

func onMember(do memberFunc) commandFunc {
	return func(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
		m, err := c.member(command.Member)
		if err != nil {
			return "", err
		}
		return do(c, m, command)
	}
}

// onRunning is like onMember, but the command returns an error if the member is stopped, paused or cut off.
func onRunning(do memberFunc) commandFunc {
	return onMember(func(c *Cluster, m *cluster.Member, command verbs.Command) (string, error) {
		if err := c.mustRun(m); err != nil {
			return "", err
		}
		if c.faults.cut.has(m) {
			return "", verbs.Conflict("%s is cut off; join it first", m.Name)
		}
		return do(c, m, command)
	})
}

func onPair(do func(c *Cluster, a, b *cluster.Member, command verbs.Command) (string, error)) commandFunc {
	return onMember(func(c *Cluster, a *cluster.Member, command verbs.Command) (string, error) {
		b, err := c.member(command.To)
		if err == nil && a == b {
			err = verbs.Conflict("%s has no link to itself; name two members", a.Name)
		}
		if err != nil {
			return "", err
		}
		return do(c, a, b, command)
	})
}

// runs reports whether a member is running. It returns false for a member that has stopped by itself.
func runs(m *cluster.Member) bool {
	s := m.Server()
	if s == nil {
		return false
	}
	select {
	case <-s.Done():
		return false
	default:
		return true
	}
}

func (c *Cluster) mustRun(m *cluster.Member) error {
	switch {
	case !runs(m):
		return verbs.Conflict("%s is stopped; start it first", m.Name)
	case c.faults.paused.has(m):
		return verbs.Conflict("%s is paused; resume it first", m.Name)
	}
	return nil
}

// longestChange is the maximum virtual time for a command that changes the replicated state. With a full disk, it might
// otherwise never end.
const longestChange = time.Minute

// withMajority is for commands that change the replicated state. The command returns an error if a majority is missing.
func withMajority(do commandFunc) commandFunc {
	return func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		if err := c.majority(); err != nil {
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

// majority returns an error that names the missing voters if the others are no majority.
func (c *Cluster) majority() error {
	voters := c.voters()
	var missing []string
	for _, m := range voters {
		switch {
		case !runs(m):
			missing = append(missing, m.Name+" is stopped")
		case c.faults.paused.has(m):
			missing = append(missing, m.Name+" is paused")
		case c.faults.cut.has(m):
			missing = append(missing, m.Name+" is cut off")
		}
	}
	if len(voters)-len(missing) > len(voters)/2 {
		return nil
	}
	return verbs.MissingMajority(missing)
}

// voters returns the voting members, according to the running member that has applied the most entries: clients can
// remove and promote members, too. If no member is running, voters returns all members.
func (c *Cluster) voters() []*cluster.Member {
	var latest *server.Server
	for _, m := range c.running() {
		if s := m.Server(); latest == nil || s.Applied() > latest.Applied() {
			latest = s
		}
	}
	all := c.cluster.Members()
	if latest == nil {
		return all
	}
	listed := latest.Members()
	return slices.DeleteFunc(all, func(m *cluster.Member) bool {
		return !slices.ContainsFunc(listed, func(l member.Member) bool { return !l.IsLearner && slices.Contains(l.PeerURLs, m.PeerURL()) })
	})
}

// quorumTimeout is how long commands wait, in virtual time, for something that needs a quorum, such as the election of a leader.
const quorumTimeout = 10 * time.Second

// connected returns the members that are running and not cut off.
func (c *Cluster) connected() []*cluster.Member {
	return slices.DeleteFunc(c.running(), func(m *cluster.Member) bool { return c.faults.cut.has(m) })
}

// client returns a client for a connected member if there is one, otherwise for any running member.
func (c *Cluster) client() *clientv3.Client {
	if members := c.connected(); len(members) > 0 {
		return members[0].Client()
	}
	return c.cluster.Client()
}

// wait blocks until condition returns true. After quorumTimeout, it returns an error that describes the problem.
func (c *Cluster) wait(ctx context.Context, problem string, condition func() bool) error {
	for begin := time.Now(); !condition(); {
		if time.Since(begin) > quorumTimeout {
			return verbs.Conflict("%s after %v", problem, quorumTimeout)
		}
		select {
		case <-time.After(firstLook):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// leader waits for a leader and returns it.
func (c *Cluster) leader(ctx context.Context) (*cluster.Member, error) {
	if err := c.wait(ctx, "there is still no leader", c.hasLeader); err != nil {
		return nil, err
	}
	for _, m := range c.connected() {
		if s := m.Server(); s.Leader() == s.ID() {
			return m, nil
		}
	}
	return nil, verbs.Conflict("the leader has just changed; try again")
}

// leaderOfMajority is like leader, but returns an error at once if a majority is missing.
func (c *Cluster) leaderOfMajority(ctx context.Context) (*cluster.Member, error) {
	if err := c.majority(); err != nil {
		return nil, err
	}
	return c.leader(ctx)
}

// settle waits until all connected members have applied the same entries, so that clients see the effect of a command on every member.
func (c *Cluster) settle(ctx context.Context) error {
	var last uint64
	for _, m := range c.connected() {
		last = max(last, m.Server().Applied())
	}
	return c.wait(ctx, "some members have still not applied the command", func() bool {
		return !slices.ContainsFunc(c.connected(), func(m *cluster.Member) bool { return m.Server().Applied() < last })
	})
}
