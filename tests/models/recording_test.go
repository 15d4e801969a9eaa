package models

import (
	"fmt"
	"strings"
	"testing"
)

// verdict keeps the error of a replay, so that a test can expect one.
type verdict struct {
	testing.TB
	text string
}

func (v *verdict) Errorf(format string, args ...any) { v.text = fmt.Sprintf(format, args...) }

// TestReplayOfVotes checks that a replay allows a vote that leaves after its candidate has given up, but no wrong vote.
func TestReplayOfVotes(t *testing.T) {
	asks := func(candidate, term uint64) event { return event{kind: campaign, from: candidate, term: term} }
	gets := func(candidate, term uint64) event { return event{kind: vote, from: 1, to: candidate, term: term} }
	for _, test := range []struct {
		name    string
		events  []event
		allowed bool // whether the last event is allowed; all others are
	}{
		{"late vote", []event{asks(3, 2), asks(3, 3), gets(3, 2)}, true},
		{"late vote after another vote", []event{asks(2, 2), asks(3, 2), asks(3, 3), gets(2, 2), gets(3, 2)}, false},
		{"another vote after a late vote", []event{asks(2, 2), asks(3, 2), asks(3, 3), gets(3, 2), gets(2, 2)}, false},
		{"vote before the request", []event{asks(3, 2), gets(3, 3)}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			members := map[uint64]*member{1: {number: 1}, 2: {number: 2}, 3: {number: 3}}
			r := Recorder{members: members, events: test.events}
			got := verdict{TB: t}
			r.Replay(&got, ReadIndex, 3)
			refused := strings.Contains(got.text, fmt.Sprintf("event %d of", len(test.events)-1))
			if test.allowed && got.text != "" || !test.allowed && !refused {
				t.Errorf("the replay reports %q; the last event should be allowed: %v", got.text, test.allowed)
			}
		})
	}
}

// Split votes can use any number of terms, which must not matter to a model without terms.
func TestReplayWithoutTerms(t *testing.T) {
	elected := event{kind: lead, from: 1, term: lastTerm + 1}
	r := Recorder{members: map[uint64]*member{1: {number: 1}}, events: []event{elected}}
	r.Replay(t, LogDropped, 3, "SMALLER=true")
}
