package stories

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// grammar lists the replacements for each symbol. Semicolons separate steps. A step that begins with a member is a
// probe. Each episode begins and ends with a healthy cluster that m1 leads, because the winner of an election is a
// matter of chance.
//
// The generator adds <any> for a member, <this> for a member that stays the same in an episode, and <n> for a number.
var grammar = map[string][]string{
	"by":       {"", "", "json"},
	"key":      {"a", "b", "c"},
	"follower": {"2", "3"},
	"write":    {"put <key> <n>", "put <key> <n>", "delete <key>", "create <key> <n>", "grant 600", "attach", "revoke"},
	"read":     {"get", "get", "peek", "past", "status", "health", "metrics", "alarms", "list", "renew", "ttl", "save"},
	"request":  {"<write>", "<read>"},
	"upkeep":   {"compact", "compact physical", "defragment"},
	"command":  {"compact", "defrag", "defrag <any>", "snapshot", "status", "timeline", "advance 1s"},
	"step": {
		"m<any> <by> <write>", "m<any> <by> <write>", "m<any> <by> <read>", "m<any> <by> <read>",
		"m<any> <by> <upkeep>", "m<any> <by> watch", "<command>",
	},
	"steps":   {"<step>", "<step>; <step>", "<step>; <step>; <step>"},
	"glance":  {"m<this> <by> briefly <request>"},
	"shrink":  {"m1 <by> compact", "m1 <by> compact physical", "compact"},
	"rewrite": {"m1 <by> defragment", "defrag 1", "defrag"},
	"fault":   {"lost-answer", "unavailable", "too-many-requests", "compacted"},
	"end":     {"kill", "stop"},
	"calm":    {"advance 500ms"},

	// A session with a TTL of 8 s clearly survives the short outage, and clearly not the long one.
	"lock":    {"mutex", "election"},
	"roaming": {"", "roaming"},
	"hold":    {"m<this> hold <lock> 8 <roaming>"},
	"while":   {"advance 1s", "advance 12s"},
	"verdict": {"advance 12s; m1 held; m1 release"},
	"outage": {
		"<steps>", "defrag <this> by=2s", "defrag <this> by=12s; advance idle",
		"isolate c; <while>; heal", "disconnect c; <while>; heal",
		"kill <this>; <while>; start <this>; lead 1", "pause <this>; <while>; resume <this>; lead 1",
	},
	"outage of three": {
		"cut <follower>; <while>; heal", "lead <follower>; <while>; lead 1",
		"kill 1; <while>; start 1; lead 1",
		"kill 2; kill 3; advance 14s; start 2; start 3; lead 1",
		"defrag 1 by=12s; m2 put a <n>; advance idle",
	},
	"session": {"m1 watched; <hold>; <outage>; <verdict>"},
	"user":    {"root", "app", "app", "guest"},
	"protect": {"m1 watched; m1 protect; <calm>"},

	"episode": {
		"<steps>; <steps>",
		"m1 put a <n>; m1 put b <n>; m<any> <by> watch 2; m<any> <by> <write>; <calm>; <step>; m1 watched",
		"m<any> <by> outrun",
		"m1 revoke; m<any> <by> grant 3; m1 attach; advance key-gone key=k/leased; <steps>",
		"alarm nospace; <steps>; disarm",
		"alarm corrupt; m<any> <by> <request>; m<any> <by> <request>; disarm",
		"defrag <this> by=4s; <glance>; <glance>; advance idle; <calm>",
		"snapshot; <steps>; m1 watched; restore; lead 1",
		"snapshot; <step>; m1 watched; restore bump=1000; lead 1",
		"m1 watched; restart <any>; lead 1; <calm>",
		"fail <fault>; m<any> <by> <request>; m<any> <by> <request>; heal",
		"disconnect c; <glance>; heal",
		"isolate c; m<any> <by> briefly <read>; heal",
		"crash c; <glance>; client c",
		"m1 put a <n>; expect k/a; <steps>; check",
		"m1 watched; reset; lead 1; client c",
		"m<any> <by> during <command>",
	},
	"episode of three": {
		"m1 watched; <end> 1; m<follower> <by> <request>; lead 2; m<any> <by> <request>; start 1; <calm>; lead 1",
		"m1 watched; kill 1; m<follower> <by> <write>; lead 2; start 1; <calm>; lead 1",
		"pause 1; m<follower> <by> <read>; lead 2; m3 <by> <request>; resume 1; <calm>; lead 1",
		"cut 1; m<any> <by> <request>; lead 2; join 1; <calm>; lead 1",
		"cut 3; m1 <by> <write>; m3 <by> <read>; heal; lead 1; m3 get",
		"m1 watched; <end> 3; <steps>; start 3; <calm>",
		"m1 watched; kill 2; kill 3; advance 3s; m1 <by> <request>; start 2; start 3; <calm>; lead 1",
		"m<any> <by> during lead <follower>; lead 1",
		"lead <follower>; <steps>; lead 1",
		"m1 watched; kill 3; m1 briefly move 3; m1 <by> <request>; advance 2s; start 3; <calm>; lead 1",
		"slow-link 1 to=2 by=20ms; m<any> <by> <write>; m2 <by> get; heal",
		"narrow-link 3 rate=100000; m<any> <by> <write>; m3 <by> get; heal",
	},
	// A story has at most one of the following episodes, as its last one.
	"finale": {
		"<protect>; <step>; m<any> <by> login <user>; <steps>; <steps>",
		"<protect>; m1 login app; <hold>; <steps>; <verdict>",
		"<protect>; m1 login app; <hold>; m1 login root; m1 forbid; <verdict>",
		"m1 load 3; <hold>; m<this> stall; m<this> briefly defragment; <while>; m1 finish; <verdict>",
		"m1 churn; <shrink>; <rewrite>; m1 size",
		"m1 fill; m1 size; <calm>; m<any> <by> <request>; m1 clear; compact; <calm>; <rewrite>; disarm; " +
			"m1 <by> <write>; <calm>; m1 alarms",
		"m1 load 7; m1 large; m1 clear; compact; <calm>; <rewrite>; disarm; <calm>; " +
			"m1 large; <calm>; m1 alarms; <step>",
		"m1 load 3; m<this> stall; m<this> <by> briefly <upkeep>; <glance>; m1 finish; <calm>",
		"m1 load 3; m<this> stall; m<this> <by> briefly defragment; <glance>; <glance>; m1 finish; <calm>",
	},
	"finale of three": {"add learner; <step>; promote 4; <step>; remove 4"},
}

var (
	symbol     = regexp.MustCompile(`<[a-z ]+>`)
	withMember = regexp.MustCompile(`^m\d `)
)

type generator struct {
	*rand.Rand
	members, this int
}

// generate returns the story for a seed.
func generate(seed uint64) scenario.Script {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.members = 1 + 2*g.IntN(2)
	s := opening(g.members)
	parts := []string{"m1 grant 600; <steps>; m1 get; m1 counts", "<episode>; <step>", "<episode>; <step>"}
	parts[2] = []string{parts[2], "<finale>", "<session>"}[g.IntN(3)]
	for _, part := range append(parts, "m<any> <by> get; m1 watched") {
		g.this = 1 + g.IntN(g.members)
		for step := range strings.SplitSeq(g.expand(part), ";") {
			line := strings.Join(strings.Fields(step), " ")
			s = append(s, scenario.Step{Line: withMember.ReplaceAllString(line, "probe $0")})
		}
	}
	return s
}

func (g *generator) expand(text string) string {
	return symbol.ReplaceAllStringFunc(text, func(name string) string {
		switch name = strings.Trim(name, "<>"); name {
		case "any":
			return strconv.Itoa(1 + g.IntN(g.members))
		case "this":
			return strconv.Itoa(g.this)
		case "n":
			return strconv.Itoa(g.IntN(100))
		}
		choices := grammar[name]
		if more := grammar[name+" of three"]; g.members == 3 {
			choices = slices.Concat(choices, more, more)
		}
		return g.expand(choices[g.IntN(len(choices))])
	})
}

func TestStoriesUseEverything(t *testing.T) {
	// ../compat/differences.md lists an emptied directory as not reproduced.
	used := map[string]bool{"wipe": true}
	name := regexp.MustCompile(`^(probe )?(?:m\d )?(?:json )?(?:briefly )?([a-z-]+)`)
	for seed := range uint64(500) {
		for _, step := range generate(seed)[1:] {
			found := name.FindStringSubmatch(step.Line)
			used[found[1]+found[2]] = true
			if _, err := verbs.ParseLine(step.Line); err != nil && !isProbe(step) {
				t.Fatalf("seed %d: %s: %v", seed, step.Line, err)
			}
		}
	}
	for _, v := range verbs.Table {
		if !v.Virtual && !used[v.Name] {
			t.Errorf("no story has the command %s", v.Name)
		}
	}
	for name := range actions {
		if !used["probe "+name] {
			t.Errorf("no story has the probe %s", name)
		}
	}
}
