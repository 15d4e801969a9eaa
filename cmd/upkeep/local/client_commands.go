package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/labrun"
	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/internal/vocabulary"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/client"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// The prompt runs the lines for upkeepctl in the shell of the labs, which gives them quotes, pipes and $rev.

// scriptWords are the further commands with which a line for the shell can begin. Tools such as rm and ls are missing,
// because a user may mean keys, and not files.
var scriptWords = slices.Concat(lab.Programs,
	strings.Fields("write wait timeout jobs sleep echo printf cat curl clear export unset alias"))

func needsShell(words []string) bool {
	return vocabulary.IsForClient(words) || slices.Contains(scriptWords, words[0]) || shell.ControlsJobs(words)
}

// shellSyntax matches the syntax that makes a command of the cluster a line for the shell.
var shellSyntax = regexp.MustCompile(`\$rev|[ =]["'$]|; | &| #|\\\s`)

// scriptFor returns the script for a line, unless the line is for the cluster or is no command at all.
func scriptFor(line string) (script string, ok bool) {
	typed := shell.FirstWord(line)
	first := strings.ToLower(typed)
	lowered := first + line[len(typed):]
	commands, _, _ := shell.Outline(line) // after a syntax error, the first word decides
	known := words(func(verbs.Verb) bool { return true })
	switch {
	case needsShell(strings.Fields(lowered)), lab.IsVerb(first) && shellSyntax.MatchString(line):
		return lowered, true
	case slices.ContainsFunc(commands, needsShell): // a pipe, a loop, or several commands
		return line, true
	case first == "" || slices.Contains(known, first) || memberWord.MatchString(first):
		return "", false
	case shell.IsScript(line) && !shell.Has(first): // another loop, or an assignment
		return line, true
	}
	// upkeepctl accepts flags before a command, and the beginning of a command. It also explains its own misspellings.
	begins := func(command string) bool { return len(first) > 1 && strings.HasPrefix(command, first) }
	return "upkeepctl " + line, vocabulary.Flag.MatchString(first) || slices.ContainsFunc(vocabulary.Client, begins) ||
		slices.Contains(vocabulary.Client, config.Nearest(first, known))
}

// openShell creates the shell, and returns the function that ends its background jobs.
func (p *prompt) openShell() (stopJobs func()) {
	commands := map[string]shell.Command{}
	for _, v := range verbs.Table {
		commands[v.Name] = p.runVerb
	}
	for _, name := range slices.Concat(vocabulary.Client, lab.Programs) {
		commands[name] = p.runClient
	}
	p.shell = labrun.PromptShell(p.cluster.Cluster, absolute("."), commands)
	p.printed = &wholeLines{to: p.out.out} // a value must not be mistaken for a line of the log
	if p.editor.Edits() {
		p.printed.to = withoutFloods{p.out.out}
	}
	return p.shell.KeepJobs()
}

// runScript runs a script in the shell, and prints its output and its errors.
func (p *prompt) runScript(ctx context.Context, script string) error {
	defer p.printed.finish()
	if err := vocabulary.CheckQuotes(script); err != nil {
		fmt.Fprintln(p.printed, err)
		return err
	}
	return p.shell.Run(ctx, script, shell.Terminal{Out: p.printed})
}

func (p *prompt) runVerb(ctx context.Context, c *shell.Call) error {
	words := append([]string{c.Name}, c.Args...)
	if vocabulary.IsForClient(words) {
		return p.runClient(ctx, c)
	}
	return p.execute(ctx, words)
}

// client returns upkeepctl with the endpoints of the cluster.
func (i *instance) client() client.Program {
	return client.Program{Path: findCtl(), Environ: i.commandEnviron()}
}

// runClient runs upkeepctl, also for the names of etcd's tools.
func (p *prompt) runClient(ctx context.Context, c *shell.Call) error {
	if !slices.Contains(lab.Programs, c.Name) {
		c.Args = append([]string{c.Name}, c.Args...)
	}
	if err := vocabulary.CheckArguments(c.Args); err != nil {
		return err
	}
	messages := &wholeLines{to: withoutJSON{c.Err}}
	defer messages.finish()
	if c.Name, c.Err = "upkeepctl", messages; p.cluster.w.terminal {
		client.HideRetries(c)
	}
	if words := vocabulary.Operands(c.Args); len(words) > 0 && selfReporting[words[0]] != "" {
		defer p.out.omitReports(selfReporting[words[0]])()
	}
	program := p.cluster.client()
	program.Patient = p.script || client.DeservesPatience(ctx, p.cluster.Cluster, c.Args)
	err := program.Run(ctx, c)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return errors.New("upkeepctl was found neither next to upkeep nor in PATH; `make build` builds both programs")
	}
	if err == nil && restoresElsewhere(c.Args) {
		fmt.Fprintln(messages, "The running cluster is unchanged: this command only creates a data directory.\n"+
			"To return the cluster to a snapshot file, type restore FILE.")
	}
	return err
}

// selfReporting maps the commands of upkeepctl that print their effect to the same commands of the cluster.
var selfReporting = map[string]string{"defrag": "defrag", "compact": "compact", "compaction": "compact"}

var (
	restoreCommand = regexp.MustCompile(`^((sn\w*|backup) )?res`)
	notOffline     = regexp.MustCompile(`^(--online|--dry-run|--help|-h)(=true)?$`)
)

// restoresElsewhere reports whether the arguments of upkeepctl restore into a new data directory.
func restoresElsewhere(args []string) bool {
	return restoreCommand.MatchString(strings.Join(vocabulary.Operands(args), " ")) &&
		!slices.ContainsFunc(args, notOffline.MatchString)
}
