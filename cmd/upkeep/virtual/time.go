package virtual

import (
	"cmp"
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/tests/cluster"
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
	c.bubble.setSpeed(command.Speed)
	if command.Speed == 0 {
		return "virtual time stands still", nil
	}
	return fmt.Sprintf("virtual time runs at %g times real time", command.Speed), nil
}

// longestSilence is how long the command "step" waits for a message. It must be longer than the election timeout,
// because members without a leader send no messages until that timeout has passed.
const longestSilence = 5 * time.Second

func (c *Cluster) step(ctx context.Context, command verbs.Command) (string, error) {
	if !c.bubble.held.Load() {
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

// advance lets virtual time pass.
func (c *Cluster) advance(ctx context.Context, command verbs.Command) (string, error) {
	begin := time.Now()
	if c.healthy() {
		c.beats.setRare(true)
		defer c.beats.setRare(false)
	}
	if command.Until == "" {
		select {
		case <-time.After(command.By):
		case <-ctx.Done():
			return "", ctx.Err()
		}
		return fmt.Sprintf("%v passed; it is %s", command.By, stamp(time.Now())), nil
	}
	holds, lastLed := c.condition(command), begin
	for wait := firstLook; ; wait = min(2*wait, longestLook) {
		held, err := holds(ctx)
		if err != nil {
			return "", err
		}
		if held {
			return fmt.Sprintf("%v passed; it is %s", time.Since(begin).Round(time.Millisecond), stamp(time.Now())), nil
		}
		if c.hasLeader() {
			lastLed = time.Now()
		} else if time.Since(lastLed) > longestElection {
			return "", cmp.Or(c.majority(), verbs.Conflict("there has been no leader for %v, although enough members are running; "+
				"undo the faults of the network and the disks", longestElection))
		}
		if time.Since(begin) > longestWait {
			return "", verbs.Conflict("the condition %s still does not hold after %v", command.Until, longestWait)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// healthy reports whether all members are running, none is cut off, and all follow the same leader.
func (c *Cluster) healthy() bool {
	return len(c.connected()) == len(c.cluster.Members()) && c.hasLeader()
}

func stamp(t time.Time) string { return t.Format("2006-01-02 15:04:05") }

// condition returns a function that reports whether the condition of a command holds.
func (c *Cluster) condition(command verbs.Command) func(context.Context) (bool, error) {
	switch command.Until {
	case "leader":
		return func(context.Context) (bool, error) { return c.hasLeader(), nil }
	case "alarm", "no-alarm":
		return func(context.Context) (bool, error) { return c.alarms() == (command.Until == "alarm"), nil }
	case "idle":
		return func(context.Context) (bool, error) { return c.idle(), nil }
	}
	return c.keyGone(command.Key)
}

// running returns the members that are running and not paused.
func (c *Cluster) running() (out []*cluster.Member) {
	for _, m := range c.cluster.Members() {
		if c.mustRun(m) == nil {
			out = append(out, m)
		}
	}
	return out
}

// hasLeader reports whether all connected members follow the same leader, and the leader is one of them. Without a
// majority, a leader does not count: it has only not noticed yet that it must resign.
func (c *Cluster) hasLeader() bool {
	if c.majority() != nil {
		return false
	}
	var leader uint64
	known := false
	for _, m := range c.connected() {
		if lead := m.Server().Leader(); lead == 0 || leader != 0 && lead != leader {
			return false
		} else if leader = lead; lead == m.Server().ID() {
			known = true
		}
	}
	return known
}

// alarms reports whether an alarm is raised.
func (c *Cluster) alarms() bool {
	for _, m := range c.running() {
		if len(m.Server().Alarms()) > 0 {
			return true
		}
	}
	return false
}

// idle reports whether no maintenance task is running or waiting.
func (c *Cluster) idle() bool {
	for _, m := range c.running() {
		if m.UnderMaintenance() || m.AtWork() || m.OpenTask() != nil {
			return false
		}
	}
	return true
}

// keyGone returns a function that reports whether a key no longer exists. To save requests, the function reads the key
// only if the store has changed since the last call.
func (c *Cluster) keyGone(key string) func(context.Context) (bool, error) {
	read := int64(-1)
	return func(ctx context.Context) (bool, error) {
		var revision int64
		for _, m := range c.connected() {
			revision = max(revision, m.Server().Revision())
		}
		if revision == read {
			return false, nil
		}
		response, err := c.client().Get(ctx, key, clientv3.WithCountOnly())
		if err != nil {
			return false, nil // there may be no leader at the moment
		}
		read = response.Header.Revision
		return response.Count == 0, nil
	}
}
