//go:build !js

package localcluster

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// The wording of an answer does not decide whether it is printed, or whether it gets a hint.
func TestShowAnswerOfProcess(t *testing.T) {
	for name, test := range map[string]struct {
		command verbs.Command
		serves  bool
		want    string
	}{
		"a fault, by role":   {verbs.Command{Verb: "kill", Member: verbs.Leader}, false, "X. Type 2 to start it again.\n"},
		"no fault":           {verbs.Command{Verb: "resume", Member: 2}, true, "X\n"},
		"an announced start": {verbs.Command{Verb: "restart", Member: verbs.Leader}, true, ""},
		"without quorum":     {verbs.Command{Verb: "start", Member: 2}, false, "X\n"},
		"a typed start":      {verbs.Command{Verb: "start", Member: 2, Typed: true}, true, "X\n"},
	} {
		var out strings.Builder
		m := &process{Spec: Spec{Number: 2}}
		m.healthy.Store(test.serves)
		p := &processes{Cluster: &Cluster{config: Config{Out: &out}}, all: []*process{m}}
		p.show(test.command, engine.Answer{Text: "X", Member: 2})
		if out.String() != test.want {
			t.Errorf("%s: printed %q, want %q", name, out.String(), test.want)
		}
	}
}
