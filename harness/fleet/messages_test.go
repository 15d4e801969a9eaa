package fleet_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// startPut writes a key while time is held, and returns a channel that is closed when the write has succeeded.
func startPut(t *testing.T, c *engine.Cluster, member int, key string) <-chan struct{} {
	client, done := ConnectTo(t, c, member), make(chan struct{})
	go func() {
		defer close(done)
		if _, err := client.Put(Request(t), key, "value"); err != nil {
			t.Errorf("put %s: %v", key, err)
		}
	}()
	return done
}

func isDone(done <-chan struct{}, within time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(within):
		return false
	}
}

// messages returns the messages of the given type that are under way.
func (p *player) messages(c *engine.Cluster, kind string) (out []recorded) {
	p.read(c)
	for _, m := range p.underWay {
		if m.Type == kind {
			out = append(out, m)
		}
	}
	return out
}

// TestStep holds time, and lets a write succeed one message at a time.
func TestStep(t *testing.T) {
	c, client := Start(t, nil)
	Put(t, client, "before")
	Do(t, c, "lead 1")
	Do(t, c, "advance 1s")
	Do(t, c, "hold")
	before := *Status(t, c).Time
	done := startPut(t, c, 1, "a")
	p := newPlayer(t)
	vclock.Await(t.Context(), time.Minute, func() bool { return len(p.messages(c, "append")) == 2 })
	if isDone(done, 300*time.Millisecond) {
		t.Error("a write has succeeded while time was held")
	}
	if passed := Status(t, c).Time.Sub(before); passed > time.Millisecond {
		t.Errorf("%v passed while time was held", passed)
	}
	var steps []string
	for len(steps) < 3 && !isDone(done, 50*time.Millisecond) {
		steps = append(steps, Do(t, c, "step"))
	}
	if !isDone(done, time.Minute) {
		t.Errorf("the write has not succeeded after the steps %q", steps)
	}
	// The leader needs the acknowledgement of one follower.
	arrived := regexp.MustCompile(`^message \d+ from m\d to m\d \((append, entry \d+|append-answer)\) has arrived`)
	if len(steps) != 3 || slices.ContainsFunc(steps, func(s string) bool { return !arrived.MatchString(s) }) || !strings.Contains(steps[0], "\nunder way: message") {
		t.Errorf("the write needed the steps %q", steps)
	}
	if p.read(c); p.part.Clock != "held" || p.part.Delay != 20 {
		t.Errorf("clock %s, delay %g", p.part.Clock, p.part.Delay)
	}
	Do(t, c, "release")
	Put(t, client, "after")
	if _, err := Try(t, c, "release"); err == nil {
		t.Error("time is released twice")
	}
}

// TestStepOfProgram checks that the command waits for a request that is on its way, and fails if there is none.
func TestStepOfProgram(t *testing.T) {
	c, _ := Start(t, Frozen)
	step, client := verbs.Command{Verb: "step", FromProgram: true}, ConnectTo(t, c, 1)
	Put(t, client, "connects")
	if said, err := c.Do(t.Context(), step); err == nil || !strings.Contains(err.Error(), "no message arrived") {
		t.Errorf("without a request: %q, %v", said, err)
	}

	c, _ = Start(t, FrozenPatiently)
	client = ConnectTo(t, c, 1)
	Put(t, client, "connects")
	time.AfterFunc(100*time.Millisecond, func() { _, _ = client.Put(t.Context(), "late", "") }) // ends with the test
	if said, err := c.Do(t.Context(), step); err != nil || !strings.Contains(said, "has arrived") {
		t.Errorf("with a late request: %q, %v", said, err)
	}
}

// TestHoldEndsWithItsCaller checks that time runs again when all calls of Hold have ended, unless the command "hold" still stops it.
func TestHoldEndsWithItsCaller(t *testing.T) {
	c, _ := Start(t, nil)
	said := make(chan string, 10)
	hold := func() (end func()) {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- c.Hold(ctx, func(text string) { said <- text }) }()
		if text := <-said; !strings.Contains(text, "is held") {
			t.Errorf("Hold said %q", text)
		}
		return func() {
			t.Helper()
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
	held := func(want bool) {
		t.Helper()
		if got := Status(t, c).Held; got != want {
			t.Errorf("held: %v, want %v", got, want)
		}
	}
	first, second := hold(), hold()
	first()
	held(true)
	second()
	held(false)
	if text := <-said; text != "virtual time runs again" {
		t.Errorf("the end of Hold said %q", text)
	}

	third := hold()
	Do(t, c, "step")
	Do(t, c, "hold")
	third()
	held(true)
	fourth := hold()
	Do(t, c, "release")
	Do(t, c, "hold")
	fourth() // the command "release" has already ended this call of Hold, so nothing may change
	held(true)
	Do(t, c, "release")
	held(false)

	fifth := hold()
	Do(t, c, "step") // time is already held, so the command does not hold it again
	fifth()
	held(false)
}

// TestMessagesAreLostAndLate drops one message and delays others, and lets raft recover.
func TestMessagesAreLostAndLate(t *testing.T) {
	c, client := Start(t, nil)
	Put(t, client, "before")
	Do(t, c, "lead 1")
	Do(t, c, "advance 1s")
	Do(t, c, "hold")
	done := startPut(t, c, 1, "a")
	p := newPlayer(t)
	for isDone(done, 20*time.Millisecond); len(p.messages(c, "append")) < 2; {
		time.Sleep(time.Millisecond)
	}
	late := p.messages(c, "append")
	dropped, delayed := late[0], late[1]
	Do(t, c, fmt.Sprint("drop ", dropped.Message))
	Do(t, c, fmt.Sprintf("delay %d 100ms", delayed.Message))
	if _, err := Try(t, c, fmt.Sprint("drop ", dropped.Message)); err == nil {
		t.Error("a message is lost twice")
	}
	Do(t, c, "release")
	<-done
	p.read(c)
	arrived := 0.0
	for _, e := range p.all {
		switch {
		case e.Kind == "receive" && e.Message == dropped.Message:
			t.Errorf("message %d has arrived although it was dropped", e.Message)
		case e.Kind == "receive" && e.Message == delayed.Message:
			arrived = e.At
		}
	}
	if took := arrived - delayed.At; took < 120 || took > 121 {
		t.Errorf("the delayed message took %g ms, want 120 ms", took)
	}
	p.check(c)
}

// TestMessagesToEndedMembersAreLost checks that no message stays under way forever, because the picture of a recording slows down while a
// message is under way.
func TestMessagesToEndedMembersAreLost(t *testing.T) {
	c, client := Start(t, nil)
	Do(t, c, "lead 1")
	p := newPlayer(t)
	p.read(c)
	stuck := func() (out []recorded) {
		p.read(c)
		for _, m := range p.underWay {
			if m.At+2*p.part.Delay < p.part.Time {
				out = append(out, m)
			}
		}
		return out
	}
	Do(t, c, "kill 3")
	Put(t, client, "a")
	Do(t, c, "advance 10s")
	if late := stuck(); len(late) > 0 {
		t.Errorf("%d messages are still under way, such as %+v", len(late), late[0])
	}
	Do(t, c, "start 3")
	p.read(c)
	started := p.part.Time
	Put(t, client, "b")
	Do(t, c, "advance 10s")
	if late := stuck(); len(late) > 0 {
		t.Errorf("%d messages are still under way after the start of the member, such as %+v", len(late), late[0])
	}
	if !slices.ContainsFunc(p.all, func(e recorded) bool { return e.Kind == "commit" && e.Member == 3 && e.At > started }) {
		t.Error("the member that was started again has not caught up")
	}
}
