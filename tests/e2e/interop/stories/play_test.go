package stories

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// story is a list of steps.
type story []string

// with returns the story as text, with an observation for each step.
func (s story) with(seen []string) string {
	var b strings.Builder
	for i, step := range s {
		fmt.Fprintf(&b, "%-40s => %s\n", step, seen[i])
	}
	return b.String()
}

const (
	// A client waits for patience, which is longer than the request timeout of the members, or else for a moment.
	patience, moment = 12 * time.Second, 500 * time.Millisecond
	// long is the limit for things that are certain to happen.
	long = 2 * time.Minute

	quotaBytes, maxTxnOps = 4 << 20, 1000
)

// stage names the programs on which a story is played. If etcd is empty, the members are virtual.
type stage struct{ upkeep, etcd string }

// play is the state of a story that is being played.
type play struct {
	stage
	ctx       context.Context // ends with the story
	control   string
	shared    []string // the endpoints that the cluster has announced
	endpoints []string // those that the steps use
	// plain is set if the steps bypass the relays, and reach the ports of etcd itself.
	plain bool

	user, token string
	holder      *holder

	watchers []*watcher
	download func() error // reads the rest of a stalled snapshot; nil if there is none
	// uncounted is set after a step whose number of writes depends on the speed. Observations then omit revisions.
	uncounted bool
}

// needsRelay matches the steps that etcd alone cannot play.
var needsRelay = regexp.MustCompile(`^/(fail|crash|isolate|disconnect|expect|defrag.*by=)`)

// play plays a story on a new cluster, and returns the observations. If the expected ones are given, clients wait long
// for expected answers, so that a slow machine does not change the result.
func (s stage) play(ctx context.Context, steps story, expected []string) (seen []string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	p := &play{stage: s, ctx: ctx, plain: s.etcd != "" && !slices.ContainsFunc(steps, needsRelay.MatchString)}
	stop, err := p.start(strings.TrimPrefix(steps[0], "members "))
	defer stop()
	defer cancel()
	if err != nil {
		return nil, err
	}
	if expected == nil {
		expected = make([]string, len(steps))
	}
	seen = []string{"ok"}
	for i := 1; i < len(steps); i++ {
		said, err := p.step(steps[i], expected[i])
		if errors.Is(err, errBadStep) {
			return nil, fmt.Errorf("%s: %w", steps[i], err)
		}
		seen = append(seen, observation(said, err))
	}
	return seen, nil
}

// errBadStep is a mistake in a story. As an observation, it would be the same on both sides, and prove nothing.
var errBadStep = errors.New("invalid step")

func (p *play) start(members string) (stop func(), err error) {
	cmd := exec.Command(p.upkeep, "local", "--json", "--virtual", "--clock=0", "--like=etcd", "--members="+members,
		"--", fmt.Sprint("--quota-backend-bytes=", quotaBytes), fmt.Sprint("--max-txn-ops=", maxTxnOps),
		"--bcrypt-cost=4")
	if p.etcd != "" {
		cmd.Args = append(cmd.Args, "--unsafe-no-fsync")
	}
	var complaints proc.Buffer
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), "UPKEEP_ETCD="+p.etcd), &complaints, patience
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return func() {}, err
	}
	stop = func() {
		input.Close()
		defer time.AfterFunc(long, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait() // the observations are complete
	}
	var announced struct {
		Control   string
		Endpoints []string
	}
	if err := json.NewDecoder(output).Decode(&announced); err != nil {
		return stop, fmt.Errorf("starting %v: %w\n%s", cmd, err, complaints.String())
	}
	p.control, p.shared = announced.Control, announced.Endpoints
	if p.etcd != "" { // otherwise its timers would fire at the same steps in each play
		time.Sleep(rand.N(100 * time.Millisecond))
	}
	return stop, errors.Join(p.command("/lead/1"), p.command("/client?name=c"))
}

func (p *play) step(step, expected string) (string, error) {
	if strings.HasPrefix(step, "/") {
		return "", p.command(step)
	}
	c, member := client{play: p, patience: patience, expected: expected}, 0
	if _, err := fmt.Sscanf(step, "m%d", &member); err != nil || member < 1 || member > len(p.endpoints) {
		return "", errBadStep
	}
	c.address = p.endpoints[member-1]
	for words := strings.Fields(step)[1:]; len(words) > 0; words = words[1:] {
		switch word := words[0]; {
		case word == "json":
			c.json = true
		case word == "briefly":
			c.patience = moment
		case actions[word] != nil:
			return actions[word](c, words[1:])
		default:
			return "", errBadStep
		}
	}
	return "", errBadStep
}

// command sends a command to the control URL.
func (p *play) command(path string) error {
	method := http.MethodPost
	switch {
	case path == "/status":
		method = http.MethodGet
	case p.etcd != "" && (path == "/hold" || path == "/release"):
		return nil // recorded stories use them to keep real time out of virtual members
	}
	ctx, cancel := context.WithTimeout(p.ctx, long)
	defer cancel()
	response, err := send(ctx, method, p.control+path, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var answer struct{ Message, Error string }
	switch err := json.NewDecoder(response.Body).Decode(&answer); {
	case err != nil:
		return err
	case response.StatusCode == http.StatusBadRequest, response.StatusCode == http.StatusNotImplemented:
		return fmt.Errorf("%w: %s", errBadStep, answer.Error)
	case response.StatusCode != http.StatusOK:
		return refusal(response.Status)
	case strings.HasPrefix(path, "/client") && p.plain:
		return p.findOwnPorts()
	case strings.HasPrefix(path, "/client"):
		p.endpoints = strings.Split(answer.Message, ",")
	}
	return nil
}

var ownPort = regexp.MustCompile(`--listen-client-urls=http://([\d.:]+)`)

// findOwnPorts takes the endpoints from the command lines of the processes.
func (p *play) findOwnPorts() error {
	p.endpoints = nil
	for _, address := range p.shared {
		text, err := client{play: p, address: address, patience: long}.page("/debug/vars")
		found := ownPort.FindStringSubmatch(text)
		if found == nil {
			return fmt.Errorf("%w: %s does not show its port: %v", errBadStep, address, err)
		}
		p.endpoints = append(p.endpoints, found[1])
	}
	return nil
}
