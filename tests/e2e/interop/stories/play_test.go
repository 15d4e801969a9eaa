package stories

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

const (
	// patience is how long a client waits, unless its probe says "briefly". It exceeds the members' request timeout.
	patience = 12 * time.Second

	quotaBytes, maxTxnOps = 4 << 20, 1000

	// virtual stands in place of etcd's program for virtual members with --like=etcd.
	virtual = ""
)

// opening returns the first steps of every story.
func opening(members int) scenario.Script {
	const cluster = "upkeep local --members=%d -- --quota-backend-bytes=%d --max-txn-ops=%d"
	return scenario.Script{
		{Line: fmt.Sprintf(cluster, members, quotaBytes, maxTxnOps)}, {Line: "lead 1"}, {Line: "client c"},
	}
}

// play is the state that the probes of one story share.
type play struct {
	onEtcd bool
	// direct is set if the probes bypass the relays, and reach the ports of etcd itself.
	direct bool

	user, token string
	holder      *holder

	watchers []*watcher
	download func() error // reads the rest of a stalled snapshot; nil if there is none
	// uncounted is set after a step whose number of writes depends on the speed. Observations then omit revisions.
	uncounted bool
}

var relayedCommand = regexp.MustCompile(`^(fail|crash|isolate|disconnect|expect|defrag.*by=)`)

// needsRelay reports whether a story has a step that etcd alone cannot play.
func needsRelay(story scenario.Script) bool {
	return slices.ContainsFunc(story, func(step scenario.Step) bool { return relayedCommand.MatchString(step.Line) })
}

// stageFor returns the stage for one play of a story.
func stageFor(etcd string, story scenario.Script) scenario.Stage {
	p := &play{onEtcd: etcd != virtual}
	p.direct = p.onEtcd && !needsRelay(story)
	stage := scenario.Stage{Etcd: etcd, Like: true, Flags: []string{"--bcrypt-cost=4"}}
	if p.onEtcd {
		stage.Flags = append(stage.Flags, "--unsafe-no-fsync")
	}
	stage.Probes = map[string]scenario.Probe{}
	for name, do := range actions {
		stage.Probes[name] = func(c scenario.Client, args []string) (string, error) { return do(p.client(c), args) }
	}
	return stage
}

// client makes the calls of one step.
type client struct {
	scenario.Client
	*play
}

// client gives a client the login and the timeouts of the story. It waits long for an expected answer, so that a slow
// machine does not change the result.
func (p *play) client(c scenario.Client) client {
	c.Token = p.token
	c.Address = p.endpoint(c.Session, c.Member)
	c.Timeout = patience
	if c.Briefly {
		c.Timeout = scenario.Moment
	}
	c.Patience = c.Timeout
	if c.Expected != "" && c.Expected != scenario.NoAnswer {
		c.Patience = scenario.Long
	}
	return client{c, p}
}

func (p *play) endpoint(s *scenario.Session, member int) string {
	if p.direct {
		return s.PublicEndpoint(member)
	}
	return s.Endpoint(member)
}

func (c client) endpoints() (all []string) {
	for _, member := range c.Members() {
		all = append(all, c.endpoint(c.Session, member))
	}
	return all
}

func (c client) command(line string) error {
	_, err := c.Command(line)
	return err
}

// observe plays a story on a new cluster, and returns an observation for each step.
func observe(ctx context.Context, etcd string, story scenario.Script) (seen []string, err error) {
	session, err := stageFor(etcd, story).Start(ctx, story[0])
	if err != nil {
		return nil, err
	}
	defer session.Close() // the observations are complete, whatever it returns
	if etcd != virtual {  // otherwise its timers would fire at the same steps in each play
		time.Sleep(rand.N(100 * time.Millisecond))
	}
	seen = []string{scenario.OK}
	for _, step := range story[1:] {
		output, err := session.Do(step)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", step.Line, err)
		}
		seen = append(seen, observation(step, output))
	}
	return seen, nil
}

func isProbe(step scenario.Step) bool { return strings.HasPrefix(step.Line, "probe ") }

// refusedCommand matches the error of a command, also within a probe. Its first group ends with the HTTP status.
var refusedCommand = regexp.MustCompile(`(?s)^(error: (?:Conflict|Not Found|Internal Server Error): ).*`)

// observation leaves out the texts of commands, which contain times, ports and the winners of elections.
func observation(step scenario.Step, output string) string {
	if !isProbe(step) && !strings.HasPrefix(output, scenario.Failed) {
		return scenario.OK
	}
	return refusedCommand.ReplaceAllString(output, "${1}…")
}

// expecting returns a story as a script that expects the given observations.
func expecting(story scenario.Script, seen []string) scenario.Script {
	script := slices.Clone(story)
	for i, step := range story {
		if isProbe(step) || seen[i] != scenario.OK {
			script[i] = scenario.Step{Prose: "\n", Line: step.Line, Checked: true, Expected: seen[i]}
		}
	}
	return script
}
