package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// longestWait is the maximum virtual time for which the command "advance" waits for a condition.
	longestWait = 24 * time.Hour
	// longestElection is the maximum virtual time for which it waits without a leader. Elections that never succeed keep
	// the members busy, so a day of them would take minutes.
	longestElection = 5 * time.Minute
	// The command "advance" checks its condition at once, again after firstLook, and then at growing intervals up to
	// longestLook. Both are virtual time.
	firstLook, longestLook = 10 * time.Millisecond, time.Second
)

func (c *Cluster) setClock(_ context.Context, command verbs.Command) (string, error) {
	c.bubble.SetSpeed(command.Speed)
	if command.Speed == 0 {
		return "virtual time stands still", nil
	}
	return fmt.Sprintf("virtual time runs at %g times real time", command.Speed), nil
}

// longestSilence is how long the command "step" waits for a message. It must be longer than the election timeout,
// because members without a leader send no messages until that timeout has passed.
const longestSilence = 5 * time.Second

func (c *Cluster) step(ctx context.Context, command verbs.Command) (string, error) {
	if !c.bubble.Held() {
		c.holdFor(nil)
	}
	select {
	case m := <-c.post.nextArrival():
		// Virtual time advances only when all goroutines are blocked. After this sleep, the members have therefore handled the message.
		time.Sleep(time.Nanosecond)
		return m.text() + " has arrived" + c.post.describe(), nil
	case <-time.After(longestSilence):
		said := fmt.Sprintf("no message arrived within %v, apart from heartbeats", longestSilence)
		if command.FromProgram {
			return "", verbs.Conflict("%s; send hold, start a write, and then send step", said)
		}
		return said, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// advance sleeps for the duration of a command, or until its condition holds. It checks the condition at least once per
// interval, and returns the error of giveUp if the condition does not hold.
func (c *Cluster) advance(
	ctx context.Context, command verbs.Command, interval time.Duration, giveUp func(waited time.Duration) error,
) (string, error) {
	begin := time.Now()
	if command.Until == "" {
		if err := routine.Sleep(ctx, command.By); err != nil {
			return "", err
		}
		return fmt.Sprintf("%v passed; it is %s", command.By, stamp(time.Now())), nil
	}
	holds, refusal := c.condition(command), c.root.watch()
	for wait := firstLook; ; wait = min(2*wait, interval) {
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

// healthy reports whether all members are running, none is cut off, and all follow the same leader.
func (c *Cluster) healthy(ctx context.Context) bool {
	return len(c.connected()) == len(c.members()) && c.hasLeader(ctx)
}

func stamp(t time.Time) string { return t.Format("2006-01-02 15:04:05") }

// condition returns a function that reports whether the condition of a command holds.
func (c *Cluster) condition(command verbs.Command) func(context.Context) (bool, error) {
	switch command.Until {
	case "leader":
		return func(ctx context.Context) (bool, error) { return c.hasLeader(ctx), nil }
	case "alarm", "no-alarm":
		return func(ctx context.Context) (bool, error) {
			answered := false
			for _, m := range c.running() {
				v := m.glance(ctx)
				if len(v.Alarms) > 0 {
					return command.Until == "alarm", nil
				}
				answered = answered || v.ID != 0
			}
			return answered && command.Until == "no-alarm", nil
		}
	case "idle":
		return func(ctx context.Context) (bool, error) {
			return !slices.ContainsFunc(c.running(), func(m *member) bool { return m.blocked() || m.busy(ctx) }), nil
		}
	}
	return c.keyGone(command.Key)
}

// keyGone returns a function that reports whether a key no longer exists. To save requests, the function reads the key
// only if the store has changed since the last call.
func (c *Cluster) keyGone(key string) func(context.Context) (bool, error) {
	read := int64(-1)
	return func(ctx context.Context) (bool, error) {
		var revision int64
		for _, m := range c.connected() {
			revision = max(revision, m.glance(ctx).Revision)
		}
		if revision == read || revision == 0 {
			return false, nil
		}
		ctx, cancel := context.WithTimeout(ctx, c.patience)
		defer cancel()
		response, err := c.client().Get(ctx, key, clientv3.WithCountOnly())
		if err != nil {
			return false, nil // there may be no leader at the moment
		}
		read = response.Header.Revision
		return response.Count == 0, nil
	}
}
