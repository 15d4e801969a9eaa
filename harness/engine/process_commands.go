package engine

import (
	"cmp"
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

var processCommands = map[string]commandFunc{
	"advance": sleep,
	"clock": func(_ *Cluster, _ context.Context, command verbs.Command) (string, error) {
		if command.Speed == 1 { // a test that asks for real time must not be skipped
			return "processes run in real time", nil
		}
		return "", verbs.Impossible("clock is not possible with processes, except at speed 1; " +
			"it needs the clock of `upkeep local --virtual`")
	},
	"start": onMember(func(ctx context.Context, f *fleet.Fleet, m *fleet.Member, c verbs.Command) (string, error) {
		return startWithin(ctx, m, func() time.Duration {
			switch {
			case c.Typed:
				return 0
			case f.CutOff(m) || f.Majority(ctx) != nil:
				return 5 * time.Second // only to report a process that exits at once
			}
			return f.Patience
		})
	}),
	"stop": onMember(func(ctx context.Context, f *fleet.Fleet, m *fleet.Member, command verbs.Command) (string, error) {
		if m.IsPaused() { // a process must run to handle the signal
			if err := m.Resume(); err != nil {
				return "", err
			}
		}
		return stop(ctx, f, m, command)
	}),
	"defrag": func(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
		return defrag(c, ctx, command, func(m *fleet.Member) error {
			// Without a majority, Upkeep would try for a minute to schedule the defragmentation.
			_, err := connectedMember(c.fleet, m.Number)
			if err = cmp.Or(c.fleet.Majority(ctx), err); err == nil || !command.Typed || c.fleet.LikeEtcd(ctx, m) {
				return nil
			}
			return err
		})
	},
}

// sleep is the command "advance" in real time.
func sleep(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	longest := c.settings.LongestAdvance
	if leastTime(c, ctx, command) > longest {
		return "", verbs.Impossible("%s would sleep for more than %v, because processes run in real time; "+
			"raise UPKEEP_LONGEST_ADVANCE, or use `upkeep local --virtual`", command, longest)
	}
	return advance(c, ctx, command, maxPollInterval/10, func(waited time.Duration) error {
		switch {
		case waited > longest:
			return cmp.Or(c.fleet.Majority(ctx), verbs.Conflict("the condition %s still does not hold after %v; "+
				"if it needs more time, raise UPKEEP_LONGEST_ADVANCE", command.Until, longest))
		case command.Until == "idle":
			return nil
		}
		return c.fleet.Majority(ctx) // only a command can bring the members back
	})
}

// leastTime returns how long the command "advance" is known to take. Only that can be a reason to skip a test.
func leastTime(c *Cluster, ctx context.Context, command verbs.Command) (least time.Duration) {
	switch command.Until {
	case "idle":
		for _, m := range c.fleet.Running() {
			least = max(least, time.Until(m.BlockedUntil()))
		}
	case "key-gone":
		ctx, cancel := context.WithTimeout(ctx, c.fleet.Patience)
		defer cancel()
		if pair, err := holder(ctx, c.fleet, command.Key); err == nil && pair.Lease != 0 {
			if left, err := c.fleet.Client().TimeToLive(ctx, clientv3.LeaseID(pair.Lease)); err == nil {
				least = time.Duration(left.TTL) * time.Second
			}
		}
	}
	return max(least, command.By)
}
