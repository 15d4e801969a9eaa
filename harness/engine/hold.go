package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

const timeRuns = "virtual time runs again"

func hold(c *Cluster, _ context.Context, _ verbs.Command) (string, error) { return c.holdFor(nil), nil }

func (c *Cluster) holdFor(holder chan struct{}) string {
	c.record()
	c.messages.Show()
	c.bubble.Hold(holder)
	return "virtual time is held; step lets a message arrive, and release lets time run" + c.messages.Describe()
}

func release(c *Cluster, _ context.Context, _ verbs.Command) (string, error) {
	if !c.bubble.Held() {
		return "", verbs.Conflict("virtual time is not held")
	}
	c.bubble.Release()
	return timeRuns, nil
}

// Hold stops virtual time until ctx ends or a command lets time run. If the command "hold" or another call of Hold has
// also stopped time, time stays stopped when ctx ends. Hold calls say with a message for the user once time has
// stopped, and again if time continues because ctx has ended.
func (c *Cluster) Hold(ctx context.Context, say func(string)) error {
	holder := make(chan struct{})
	said, err := c.command(ctx, func(context.Context) (string, error) { return c.holdFor(holder), nil })
	if err != nil {
		return err
	}
	say(said)
	select {
	case <-holder:
	case <-ctx.Done():
		if c.bubble.LetGo(holder) {
			say(timeRuns)
		}
	}
	return nil
}

// longestSilence is how long the command "step" waits for a message. It must be longer than the election timeout,
// because members without a leader send no messages until that timeout has passed.
const longestSilence = 5 * time.Second

func step(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if !c.bubble.Held() {
		c.holdFor(nil)
	}
	select {
	case m := <-c.messages.NextArrival():
		// Virtual time advances only when all goroutines are blocked. After this sleep, the members have therefore
		// handled the message.
		time.Sleep(time.Nanosecond)
		return m.String() + " has arrived" + c.messages.Describe(), nil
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

// awaitRequest holds virtual time, and waits until the command "step" has something to do. A test may send this command
// before the request that it has just started has arrived.
func awaitRequest(c *Cluster, ctx context.Context) {
	vclock.Await(ctx, cmp.Or(c.settings.ClientTime, clientpath.AnswerTime), func() (busy bool) {
		_, err := c.command(ctx, func(ctx context.Context) (string, error) {
			if !c.bubble.Held() {
				c.holdFor(nil)
			}
			busy = c.messages.Describe() != "" || c.bubble.Calls.Need(time.Now()) > 0 ||
				c.fleet.AgreedLeader(ctx) == nil
			return "", nil
		})
		return busy || err != nil
	})
}
