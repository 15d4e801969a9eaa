package engine

import (
	"context"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

const timeRuns = "virtual time runs again"

func (c *Cluster) hold(context.Context, verbs.Command) (string, error) { return c.holdFor(nil), nil }

func (c *Cluster) holdFor(holder chan struct{}) string {
	c.record()
	c.post.show()
	c.bubble.Hold(holder)
	return "virtual time is held; step lets a message arrive, and release lets time run" + c.post.describe()
}

func (c *Cluster) release(context.Context, verbs.Command) (string, error) {
	if !c.bubble.Held() {
		return "", verbs.Conflict("virtual time is not held")
	}
	c.bubble.Release()
	return timeRuns, nil
}

// Hold stops virtual time until ctx ends or a command lets time run. If the command "hold" or another call of Hold has also stopped time,
// time stays stopped when ctx ends. Hold calls say with a message for the user once time has stopped, and again if time continues because
// ctx has ended.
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
