package engine

import (
	"context"
	"errors"
	"strconv"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/recording"
)

// answeredEvents is the maximum number of events in an answer.
const answeredEvents = 5000

// Recording is the part of a cluster's recording that one call of [Cluster.Recording] returns.
type Recording struct {
	// Time is the virtual time since the recording began. All times are in milliseconds.
	Time float64 `json:"time"`
	// Clock is "held", or the speed of virtual time.
	Clock string `json:"clock"`
	// Delay is how long a message between two members is under way.
	Delay float64 `json:"delay"`
	// Election is the election timeout.
	Election float64 `json:"election"`
	// First and Last are the numbers of the oldest and the newest event in the recording.
	First   int              `json:"first"`
	Last    int              `json:"last"`
	Members []recordedMember `json:"members"`
	// Events are the events after the requested one. If some of them were already dropped, Events begins with events
	// that restore the state of all members.
	Events []map[string]any `json:"events"`
}

type recordedMember struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
}

var errEnded = errors.New("the cluster has stopped")

// Recording returns the next events after the one with the given number. It starts the recording if necessary.
func (c *Cluster) Recording(ctx context.Context, after int) (*Recording, error) {
	var recorded *Recording
	var encode func()
	done := make(chan struct{})
	if !c.bubble.Do(func() {
		recorded, encode = c.recorded(after, answeredEvents)
		close(done)
	}) {
		return nil, errEnded
	}
	select {
	case <-done:
		encode()
		return recorded, nil
	case <-c.bubble.Ended():
		return nil, errEnded
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// record starts the recording if it has not started yet. It starts when it is read, or when virtual time is held for
// the first time.
func (c *Cluster) record() {
	if c.messages.Recorder.Start() {
		c.messages.Show()
	}
}

// recorded returns the recording without its events, and a function that adds at most limit of them. The driver must
// not call that function, because it takes too long.
func (c *Cluster) recorded(after, limit int) (out *Recording, encode func()) {
	clock := strconv.FormatFloat(c.bubble.Speed(), 'g', -1, 64)
	if c.bubble.Held() {
		clock = "held"
	}
	c.record()
	excerpt := c.messages.Recorder.After(after, limit)
	out = &Recording{
		Time: recording.Milliseconds(excerpt.Time), Clock: clock, Delay: recording.Milliseconds(c.messages.Delay()),
		Election: recording.Milliseconds(c.flags.Load().ElectionTimeout),
		First:    excerpt.First, Last: excerpt.Last, Members: []recordedMember{},
	}
	for _, number := range excerpt.Members {
		out.Members = append(out.Members, recordedMember{number, fleet.NameOf(number)})
	}
	return out, func() { out.Events = excerpt.Events() }
}
