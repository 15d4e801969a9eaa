package verbs

import (
	"strings"
	"testing"
)

func TestRoles(t *testing.T) {
	members := []MemberStatus{
		{Number: 1, Role: "leader", Cut: true}, {Number: 2}, {Number: 3, Role: "follower"}, {Number: 4, Role: "leader"}, {Number: 5, Role: "follower"},
	}
	var roles Roles
	for _, c := range []struct {
		line       string
		member, to int
		refusal    string
	}{
		{line: "start leader", refusal: "no earlier command has named the leader"},
		{line: "kill leader", member: 4},
		{line: "pause Follower", member: 3},
		{line: "slow-link follower follower 1s", member: 3, to: 5},
		{line: "lose-messages follower 3", member: 5, to: 3},
		{line: "alarm nospace leader", member: 4},
		{line: "start leader", member: 4},
		{line: "kill m2", member: 2},
	} {
		command, err := ParseLine(c.line)
		if err == nil {
			command, err = roles.Resolve(command, func() ([]MemberStatus, error) { return members, nil })
		}
		if c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) ||
			c.refusal == "" && (err != nil || command.Member != c.member || command.To != c.to) {
			t.Errorf("%s: %+v, %v", c.line, command, err)
		}
	}
	_, err := roles.Resolve(Command{Verb: "kill", Member: Follower}, func() ([]MemberStatus, error) { return members[:2], nil })
	if err == nil || !strings.Contains(err.Error(), "there is no follower") {
		t.Errorf("without a follower: %v", err)
	}
}
