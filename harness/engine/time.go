package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// longestWait is the maximum virtual time for which the command "advance" waits for a condition.
	longestWait = 24 * time.Hour
	// longestElection is the maximum virtual time for which it waits without a leader. Elections that never succeed
	// keep the members busy, so a day of them would take minutes.
	longestElection = 5 * time.Minute
	// The command "advance" checks its condition at once, again after firstPollInterval, and then at growing intervals
	// up to maxPollInterval. Both are virtual time.
	firstPollInterval, maxPollInterval = 10 * time.Millisecond, time.Second
)

// advance sleeps for the duration of a command, or until its condition holds. It checks the condition at least once per
// interval, and returns the error of giveUp if the condition does not hold.
func advance(
	c *Cluster, ctx context.Context, command verbs.Command, interval time.Duration,
	giveUp func(waited time.Duration) error,
) (string, error) {
	begin := time.Now()
	if command.Until == "" {
		if err := routine.Sleep(ctx, command.By); err != nil {
			return "", err
		}
		return fmt.Sprintf("%v passed; it is %s", command.By, stamp(time.Now())), nil
	}
	holds, refusal := condition(c, command), c.fleet.Root.Watch()
	for wait := firstPollInterval; ; wait = min(2*wait, interval) {
		held, err := holds(ctx)
		if err := cmp.Or(err, refusal()); err != nil {
			return "", err
		}
		if held {
			return fmt.Sprintf("%v passed; it is %s", time.Since(begin).Round(time.Millisecond), stamp(time.Now())), nil
		}
		if err := giveUp(time.Since(begin)); err != nil {
			return "", err
		}
		if err := routine.Sleep(ctx, wait); err != nil {
			return "", err
		}
	}
}

func stamp(t time.Time) string { return t.Format("2006-01-02 15:04:05") }

// condition returns a function that reports whether the condition of a command holds.
func condition(c *Cluster, command verbs.Command) func(context.Context) (bool, error) {
	f := c.fleet
	switch command.Until {
	case "leader":
		return func(ctx context.Context) (bool, error) { return f.AgreedLeader(ctx) != nil, nil }
	case "alarm", "no-alarm":
		return func(ctx context.Context) (bool, error) {
			answered := false
			for _, m := range f.Running() {
				v := m.Glance(ctx)
				if len(v.Alarms) > 0 {
					return command.Until == "alarm", nil
				}
				answered = answered || v.ID != 0
			}
			return answered && command.Until == "no-alarm", nil
		}
	case "idle":
		return func(ctx context.Context) (bool, error) {
			return !slices.ContainsFunc(f.Running(), func(m *fleet.Member) bool { return m.Busy(ctx) }), nil
		}
	}
	return keyGone(f, command.Key, c.path.BeginTrial)
}

// keyGone returns a function that reports whether a key no longer exists, or whether the holder that a lock had at
// first has lost it. To save requests, the function reads only if the store has changed since the last call. It
// calls found once for each lease that the key has.
func keyGone(f *fleet.Fleet, named string, found func(lease int64)) func(context.Context) (bool, error) {
	read, awaited, lease := int64(0), "", int64(0)
	return func(ctx context.Context) (bool, error) {
		var revision int64
		for _, m := range f.Connected() {
			revision = max(revision, m.Glance(ctx).Revision)
		}
		if revision == read || revision == 0 {
			return false, nil
		}
		pair, err := f.Holder(ctx, named)
		if err != nil || pair == nil {
			return err == nil, nil // after an error, there may be no leader at the moment
		}
		key := string(pair.Key)
		read, awaited = revision, cmp.Or(awaited, key)
		if key != awaited || key != named && pair.Lease == 0 { // the key of a lock has a lease
			return true, nil
		}
		if pair.Lease != lease {
			lease = pair.Lease
			found(lease)
		}
		return false, nil
	}
}
