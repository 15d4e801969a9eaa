package scenario

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Probe observes a cluster through a client, and returns what it has seen.
type Probe func(c Client, args []string) (string, error)

// commonProbe is a probe that all scripts have.
type commonProbe struct {
	// usage lists the arguments. Those in brackets are optional.
	usage string
	run   Probe
}

var commonProbes = map[string]commonProbe{
	"open":    {"NAME METHOD [REQUEST]", openProbe},
	"send":    {"NAME REQUEST", sendProbe},
	"receive": {"NAME [EVENTS]", receiveProbe},
	"events":  {"NAME COUNT", eventsProbe},
	"await":   {"NAME", awaitProbe},
	"close":   {"NAME", closeProbe},
	"page":    {"PATH", func(c Client, args []string) (string, error) { return c.Page(args[0]) }},
	"hashes":  {"", hashesProbe},
}

var memberName = regexp.MustCompile(`^m[1-9]$`)

// probe executes the words that follow "probe".
func (s *Session) probe(ctx context.Context, step Step, words []string) (string, error) {
	member := 1
	if len(words) > 0 && memberName.MatchString(words[0]) {
		member, _ = strconv.Atoi(words[0][1:]) // the pattern admits only a digit
		words = words[1:]
	}
	c := s.client(ctx, member)
	if c.Address == "" {
		return "", invalid("there is no member %d", member)
	}
	c.step = step
	c.Expected = step.expectedOf(s.stage.program())
	words, c.JSON = cutWord(words, "json")
	words, c.Briefly = cutWord(words, "briefly")
	if c.Briefly || strings.Contains(c.Expected, "no answer") {
		c.Patience = Moment
	}
	token, err := s.expand([]string{step.value("token")}, 0)
	if err != nil {
		return "", err
	}
	c.Token = token[0]
	if len(words) == 0 {
		return "", invalid("the probe has no name")
	}
	return c.dispatch(words[0], words[1:])
}

// cutWord removes the first word if it is the given one.
func cutWord(words []string, first string) (rest []string, found bool) {
	if len(words) > 0 && words[0] == first {
		return words[1:], true
	}
	return words, false
}

func (c Client) dispatch(name string, args []string) (string, error) {
	if strings.Contains(name, "/") {
		return c.callText(name, args)
	}
	if own := c.stage.Probes[name]; own != nil {
		return own(c, args)
	}
	common, ok := commonProbes[name]
	if !ok {
		names := slices.AppendSeq(slices.Collect(maps.Keys(commonProbes)), maps.Keys(c.stage.Probes))
		slices.Sort(names)
		return "", invalid("there is no probe %q; the probes are %s", name, strings.Join(names, ", "))
	}
	required := len(strings.Fields(common.usage)) - strings.Count(common.usage, "[")
	if len(args) < required {
		return "", invalid("an argument is missing; usage: probe %s %s", name, common.usage)
	}
	return common.run(c, args)
}

func awaitProbe(c Client, args []string) (string, error) {
	j := c.jobs[args[0]]
	if j == nil {
		return "", invalid("no line runs in the background as %q", args[0])
	}
	select {
	case <-j.done:
	case <-time.After(c.Patience):
		return "", context.DeadlineExceeded
	}
	return j.output, j.err
}

func closeProbe(c Client, args []string) (string, error) {
	if j := c.jobs[args[0]]; j != nil {
		j.cancel()
		return "", nil
	}
	call, err := c.named(args[0])
	if err == nil {
		call.end()
	}
	return "", err
}

func hashesProbe(c Client, _ []string) (string, error) {
	members, err := c.cluster.Members(c.Context)
	if err != nil {
		return "", err
	}
	seen := map[string][]string{}
	for _, m := range members {
		if m.State == string(fleet.Exited) {
			continue
		}
		var r pb.HashKVResponse
		if err := c.client(c.Context, m.Number).Call("Maintenance/HashKV", &pb.HashKVRequest{}, &r); err != nil {
			return "", err
		}
		hash := fmt.Sprintf("%08x at %d above %d", r.Hash, r.HashRevision, r.CompactRevision)
		seen[hash] = append(seen[hash], m.Name)
	}
	if len(seen) != 1 {
		return fmt.Sprint("different: ", seen), nil
	}
	return "equal", nil
}
