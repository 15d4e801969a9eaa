package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Supports reports whether the members of the plan know a verb.
func (p Plan) Supports(v verbs.Verb) bool { return p.Virtual || !v.Virtual }

// Supports implements verbs.Cluster.
func (c *Cluster) Supports(v verbs.Verb) bool { return c.engine.Supports(v) }

// SnapshotFile is engine.Cluster.SnapshotFile.
func (c *Cluster) SnapshotFile(ctx context.Context, name string) string {
	return c.engine.SnapshotFile(ctx, name)
}

// Offer supplies a login for the commands that members refuse while authentication is enabled.
func (c *Cluster) Offer(login fleet.Login) { c.engine.Offer(login) }

// whileRunning returns a context that also ends when the cluster stops.
func (c *Cluster) whileRunning(ctx context.Context) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancel(ctx)
	stop := context.AfterFunc(c.life, end)
	return ctx, func() { stop(); end() }
}

// Do implements verbs.Cluster.
func (c *Cluster) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	answer, err := c.execute(ctx, command)
	return answer.Text, err
}

func (c *Cluster) execute(ctx context.Context, command verbs.Command) (answer engine.Answer, err error) {
	if err = context.Cause(c.life); err == nil && c.config.Allow != nil {
		err = c.config.Allow(command)
	}
	if err != nil {
		return engine.Answer{}, err
	}
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	if answer, err = c.members.do(ctx, command); errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(c.life), err)
	}
	return answer, err
}

// Status implements verbs.Cluster.
func (c *Cluster) Status(ctx context.Context) (verbs.Status, error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	return c.engine.Status(ctx)
}

// Members implements control.Cluster. Unlike Status, it does not wait for the answers of processes.
func (c *Cluster) Members(ctx context.Context) ([]control.Member, error) {
	return c.members.states(ctx)
}

func consoleMember(m verbs.MemberStatus) control.Member {
	return control.Member{
		Number: m.Number, Name: m.Name, State: m.State, Cut: m.Cut,
		ClientURL: m.ClientURL, PeerURL: m.PeerURL, DataDir: m.DataDir,
	}
}

// Origin says where a line was typed.
type Origin int

const (
	// AtPrompt is for a user who reads Config.Out.
	AtPrompt Origin = iota
	// InConsole is for a user who reads the returned answer, and sees when a member serves clients.
	InConsole
	// InShell is for a user or a script that sees only the returned answer.
	InShell
)

// Caller describes the user or the script from which a line comes.
type Caller struct {
	Origin Origin
	// Dir is the working directory, or "" if the caller may not name files.
	Dir string
	// Terminal is set if a user reads the answer. Its sizes then have the units of the reports and of the console.
	Terminal bool
}

// Command implements control.Cluster.
func (c *Cluster) Command(ctx context.Context, line string) (string, error) {
	return c.Execute(ctx, strings.Fields(line), Caller{Origin: InConsole})
}

// Execute executes the commands of a typed line, and returns their answers. It also prints them, unless they only
// inform a user elsewhere. It does nothing if the line names a member that does not exist.
func (c *Cluster) Execute(ctx context.Context, words []string, caller Caller) (string, error) {
	commands, err := verbs.ParseWords(words)
	if err != nil {
		return "", err
	}
	if at := slices.IndexFunc(commands, c.namesStranger); at >= 0 {
		commands = commands[at : at+1] // fails, and names the members
	}
	var texts []string
	var failures []error
	for _, command := range commands {
		if said, err := c.answer(ctx, command, caller); err != nil {
			failures = append(failures, err)
		} else {
			texts = append(texts, said)
		}
	}
	return strings.Join(texts, "\n"), errors.Join(failures...)
}

// answer executes and prints one command of a line.
func (c *Cluster) answer(ctx context.Context, command verbs.Command, caller Caller) (said string, err error) {
	command.Typed = caller.Origin != InShell || !startsMember(command)
	command.Dir = caller.Dir
	isReported := func() bool { return false }
	if c.config.ExpectReport != nil && command.By == 0 && slices.Contains(history.ReportedVerbs, command.Verb) {
		isReported = c.config.ExpectReport(command.Verb)
	}
	var answer engine.Answer
	if command.Verb == "status" && caller.Terminal {
		answer.Text, err = c.members.table(ctx, humanize.IBytes)
	} else {
		answer, err = c.execute(ctx, command)
	}
	onlyInforms := command.Verb == "status" || command.Verb == "timeline"
	if err == nil && (caller.Origin == AtPrompt || !onlyInforms) && !isReported() {
		c.members.show(command, answer)
	}
	return answer.Text, err
}

func (c *Cluster) namesStranger(command verbs.Command) bool {
	return command.Member > 0 && !slices.ContainsFunc(c.List(), func(m Member) bool { return m.Number == command.Member })
}

func startsMember(command verbs.Command) bool {
	return command.Verb == "start" || command.Verb == "restart"
}

// hints has, for each verb that causes a fault, how to undo it.
var hints = map[string]string{
	"kill": "Type %d to start it again.", "stop": "Type %d to start it again.",
	"pause": "Type resume %d to let it continue.", "cut": "Type join %d to reconnect it.",
}

// withHint adds to the answer of a command how to undo it, if it has caused a fault.
func (c *Cluster) withHint(command verbs.Command, answer engine.Answer) string {
	hint, isFault := hints[command.Verb]
	if !isFault {
		return answer.Text
	}
	return c.config.Palette.Bold(answer.Text + ". " + fmt.Sprintf(hint, answer.Member))
}
