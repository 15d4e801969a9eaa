package scenes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

const (
	// flight is the time that a message takes, in milliseconds. The page adds the client to the recording, and gives its messages the same
	// time.
	flight = 20
	// midFlight is the time after which a message is well visible between its sender and its receiver. A lost message has stopped by then.
	midFlight = flight * 11 / 20
	// mostArrivals is the number of messages that await lets arrive before it gives up.
	mostArrivals = 60
)

// event is an event of a recording. harness/recording/event.go defines the kinds and their fields.
type event map[string]any

// matches reports whether the event has the kind and the fields of a pattern, such as "send type=append to=2 entries". A field without a
// value must only be present.
func (e event) matches(pattern string) bool {
	words := strings.Fields(pattern)
	for _, word := range words[1:] {
		name, want, hasValue := strings.Cut(word, "=")
		if got, present := e[name]; !present || hasValue && fmt.Sprint(got) != want {
			return false
		}
	}
	return fmt.Sprint(e["kind"]) == words[0]
}

func (e event) at() float64 { return e["at"].(float64) }

// fetch updates the recording in the footage.
func (t *attempt) fetch() {
	recording, err := t.cluster.Events(t.ctx, 0)
	t.check(err)
	t.footage.Recording = recording
}

// find returns the events that match the pattern, from the time that the story has reached.
func (t *attempt) find(pattern string) (found []event) {
	t.fetch()
	for _, fields := range t.footage.Recording.Events {
		if e := event(fields); e.at() >= t.seen && e.matches(pattern) {
			found = append(found, e)
		}
	}
	return found
}

// reach moves the story to a number of milliseconds after an event.
func (t *attempt) reach(e event, after int) {
	t.seen, t.next = e.at(), cue{Event: e["n"].(int), From: after, Until: after}
}

// await lets messages arrive until an event matches the pattern, and moves the story to this event.
func (t *attempt) await(pattern string) event {
	for arrivals := 0; ; arrivals++ {
		if found := t.find(pattern); len(found) > 0 {
			t.reach(found[0], 0)
			return found[0]
		}
		t.expect(arrivals < mostArrivals, "the event %q did not occur", pattern)
		t.do("step")
	}
}

// sayInFlight is like say, but the picture moves on until the messages that were just sent are half-way.
func (t *attempt) sayInFlight(text string) {
	t.next.Until += midFlight
	t.say(text)
}

// sayJustBefore is like say, but for the last moment before the event that the story has reached.
func (t *attempt) sayJustBefore(text string) {
	t.pass(-1)
	t.say(text)
	t.pass(1)
}

// pass moves the story on by a number of milliseconds.
func (t *attempt) pass(ms int) {
	t.next.From += ms
	t.next.Until += ms
}

// begin starts the recording of a cluster that m1 leads, and whose logs contain a put of each key. The story begins shortly after a
// heartbeat.
func (t *attempt) begin(keys ...string) {
	for _, key := range keys {
		t.put(key, "ripe")
	}
	t.do("advance 3s") // the members publish their names and versions
	t.do(fmt.Sprintf("message-delay %dms", flight))
	t.do("hold")
	t.byChance(len(t.find("role member=1 role=leader term=2")) > 0)
	t.do("step") // no message arrives apart from heartbeats, so some seconds pass
	beats := t.find("send type=heartbeat from=1")
	t.expect(len(beats) >= 6, "the leader has sent %d heartbeats", len(beats))
	t.reach(beats[len(beats)-6], 3*flight) // there is one for each follower, so the story has two more rounds of them
	t.seen += 3 * flight
}

// rest lets the messages that are under way arrive. It is long enough for the page to show the way of the next request, too.
func (t *attempt) rest() {
	t.do("advance 250ms")
	t.fetch()
}

// request sends a put to a member, and moves the story to the moment at which it leaves the client. The channel receives its result.
func (t *attempt) request(member int, key string) <-chan error {
	return t.requestIn(t.ctx, member, key)
}

// requestIn is like request, for a client that gives up when ctx ends.
func (t *attempt) requestIn(ctx context.Context, member int, key string) <-chan error {
	result := make(chan error, 1)
	go func() { // ends with the attempt at the latest
		_, err := pb.NewKVClient(t.conns[member-1]).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("ripe")})
		result <- err
	}()
	for {
		for _, e := range t.find(fmt.Sprintf("propose member=%d", member)) {
			if strings.HasPrefix(e["text"].(string), "put "+key+" ") {
				t.reach(e, -flight)
				t.do("advance 1ms") // the member sends the entry
				return result
			}
		}
		select {
		case err := <-result:
			t.check(fmt.Errorf("the put of %s did not reach the log: %v", key, err))
		case <-time.After(time.Millisecond):
		}
	}
}

// succeeds moves the story to the moment at which the client has the answer to its put.
func (t *attempt) succeeds(member int, result <-chan error) {
	t.reach(t.await(fmt.Sprintf("apply member=%d", member)), flight)
	t.rest()
	t.check(<-result)
}

// candidates moves the story to the start of the next election. It discards the attempt unless exactly the given members are candidates.
func (t *attempt) candidates(term int, members ...int) {
	pattern := fmt.Sprintf("role role=candidate term=%d", term)
	t.await(pattern)
	var are []int
	for _, e := range t.find(pattern) {
		are = append(are, e["member"].(int))
		t.reach(e, 0)
	}
	slices.Sort(are)
	t.byChance(slices.Equal(are, members))
	t.candidacies += len(are)
}

// hasOtherElection reports whether the recording has an election that the story does not tell. For example, a member that returns may start
// one before the leader has connected to it again.
func (t *attempt) hasOtherElection() bool {
	if t.footage.Recording == nil {
		return false
	}
	count := 0
	for _, e := range t.footage.Recording.Events {
		if event(e).matches("role role=candidate") {
			count++
		}
	}
	return count > t.candidacies
}
