package history

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Test is the record of the current test.
type Test struct {
	Timeline Timeline
	Members  Members
	Changes  Changes
	Traffic  *diagnosis.Log
	// TouchedMembers is set once a command has named or added a member.
	TouchedMembers bool
	read           Reader
}

// Reader returns the pair of a key or of the holder of a lock, or nil if there is none.
type Reader func(ctx context.Context, named string) (*mvccpb.KeyValue, error)

// NewTest returns an empty record. observed receives the facts about the traffic, and may be nil.
func NewTest(read Reader, observed func(diagnosis.Fact)) *Test {
	t := &Test{Traffic: diagnosis.NewLog(observed), read: read}
	t.Changes.Timeline, t.Members.Timeline = &t.Timeline, &t.Timeline
	t.Changes.Clear()
	return t
}

// Reset forgets the previous test. began describes the cluster.
func (t *Test) Reset(began diagnosis.Fact) {
	t.Timeline.Clear()
	t.Changes.Clear()
	t.Traffic.Add(began)
	t.TouchedMembers = false
}

// unlisted are the commands that the timeline does not show, because they change nothing or begin a new timeline.
var unlisted = []string{"status", "timeline", "client", "check", "reset"}

// Command runs a command, and adds it to the timeline.
func (t *Test) Command(command verbs.Command, run func() (string, error)) (string, error) {
	if slices.Contains(unlisted, command.Verb) {
		return run()
	}
	t.TouchedMembers = t.TouchedMembers || command.Member != 0 || command.Verb == "add"
	answered := t.Timeline.Ask(ByTest, command.String())
	said, err := run()
	t.Changes.TestContinues()
	switch {
	case err != nil:
		first, _, _ := strings.Cut(err.Error(), "\n")
		answered("error: " + first)
	case command.Verb == "advance":
		answered("") // the next line shows the time
	default:
		first, _, _ := strings.Cut(said, "\n")
		answered(first)
	}
	return said, err
}

// Compare compares the expected keys with the store, and blames culprit for differences.
func (t *Test) Compare(ctx context.Context, culprit string) {
	t.Changes.Compare(culprit, func(named string) (*mvccpb.KeyValue, error) { return t.read(ctx, named) })
}

// Check ends all expectations, and describes those that were not met. It also reads the store: the requests alone do
// not show a write whose answer was an error, or that was not observed, or the expiry of an unknown lease.
func (t *Test) Check(ctx context.Context, afterCleanup bool) (unmet []string) {
	t.Compare(ctx, "a request or an expiry")
	return t.Changes.End(afterCleanup)
}

// shownCauses is the maximum number of causes below a timeline.
const shownCauses = 3

// Report returns the timeline, the leases that the cluster has renewed, and the mistakes of clients that the traffic
// shows. If it shows none, the report ends with guess.
func (t *Test) Report(guess string) string {
	var lines []string
	for _, cause := range t.Traffic.Test().Causes() {
		// The timeline itself shows errors.
		if cause.Rule != diagnosis.GaveUp && cause.Doubt == "" && len(lines) < shownCauses {
			lines = append(lines, "\nPossible cause: "+cause.Text+". "+cause.Remedy)
		}
	}
	return t.Timeline.Text() + t.Changes.RenewalsText() + cmp.Or(strings.Join(lines, ""), guess)
}
