package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// processKind is the kind of members that are processes of Upkeep or etcd, in real time.
type processKind struct {
	*Cluster
	flags     *config.Config // of the members
	following sync.WaitGroup
	relays    struct {
		sync.Mutex // a reset starts the members concurrently
		byNumber   map[int]*relay
	}
}

func (*processKind) lookup(verb string) commandFunc {
	if own := processCommands[verb]; own != nil {
		return own
	}
	return commands[verb]
}

var processCommands = map[string]commandFunc{
	"advance": sleep,
	"start": onMember(func(c *Cluster, ctx context.Context, m *member, command verbs.Command) (string, error) {
		return c.startWithin(ctx, m, func() time.Duration {
			switch {
			case command.Typed:
				return 0
			case c.cutOff(m) || c.majority(ctx) != nil:
				return 5 * time.Second // only to report a process that exits at once
			}
			return c.patience
		})
	}),
	"stop": onMember(func(c *Cluster, ctx context.Context, m *member, command verbs.Command) (string, error) {
		if m.paused.Load() { // a process must run to handle the signal
			if _, err := c.resume(ctx, m, command); err != nil {
				return "", err
			}
		}
		return c.stop(ctx, m, command)
	}),
	"defrag": func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return c.defrag(ctx, command, func(members []*member) error {
			if !command.Typed {
				return nil
			}
			return c.canSchedule(ctx, members)
		})
	},
}

// sleep is the command "advance" in real time.
func sleep(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	longest := c.settings.LongestAdvance
	if leastTime(c, ctx, command) > longest {
		return "", tooLong(command, longest)
	}
	return c.advance(ctx, command, longestLook/10, func(waited time.Duration) error {
		switch {
		case waited > longest:
			return cmp.Or(c.majority(ctx), verbs.Conflict("the condition %s still does not hold after %v; "+
				"if it needs more time, raise UPKEEP_LONGEST_ADVANCE", command.Until, longest))
		case command.Until == "idle":
			return nil
		}
		return c.majority(ctx) // only a command can bring the members back
	})
}

// leastTime returns how long the command "advance" is known to take. Only that can be a reason to skip a test.
func leastTime(c *Cluster, ctx context.Context, command verbs.Command) (least time.Duration) {
	switch command.Until {
	case "idle":
		for _, m := range c.running() {
			least = max(least, time.Until(time.Unix(0, m.blockedUntil.Load())))
		}
	case "key-gone":
		ctx, cancel := context.WithTimeout(ctx, c.patience)
		defer cancel()
		if pair, err := c.holder(ctx, command.Key); err == nil && pair.Lease != 0 && string(pair.Key) == command.Key {
			if left, err := c.client().TimeToLive(ctx, clientv3.LeaseID(pair.Lease)); err == nil {
				least = time.Duration(left.TTL) * time.Second
			}
		}
	}
	return max(least, command.By)
}

func tooLong(command verbs.Command, longest time.Duration) error {
	return verbs.Impossible("%s would sleep for more than %v, because processes run in real time; raise UPKEEP_LONGEST_ADVANCE, "+
		"or use `upkeep local --virtual`", command, longest)
}

func (k *processKind) prepare(ctx context.Context, command verbs.Command) {
	switch command.Verb {
	case "check":
		k.noticeExpiries(ctx, k.checkTimeout(ctx))
	case "timeline":
		k.noticeExpiries(ctx, lookTimeout)
	}
}

// status does not wait for the running command, which may sleep.
func (k *processKind) status(ctx context.Context) (verbs.Status, error) {
	return k.Cluster.status(ctx), nil
}

func (*processKind) accepts(m *member) bool { return m.runs() }

func (*processKind) runsEtcd(ctx context.Context, client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	_, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
	return grpcstatus.Code(err) == codes.Unimplemented
}

func (*processKind) contend(observer, []byte, int64) (done func()) { return func() {} }

// repair gives up on processes with the alarm CORRUPT. Their data may be damaged.
func (k *processKind) repair(ctx context.Context) bool {
	corrupt := func(m *member) bool { return slices.Contains(m.glance(ctx).Alarms, "CORRUPT") }
	return !slices.ContainsFunc(k.running(), corrupt)
}

func (*processKind) beginTest() {}

func (k *processKind) close() error {
	k.endLeases()
	k.bubble.Stop()
	k.following.Wait()
	for _, m := range k.members() {
		m.closeClient()
	}
	k.forgetSnapshots()
	k.removeOldData()
	k.serving.Wait()
	for _, r := range k.relays.byNumber {
		r.close()
	}
	return nil
}
