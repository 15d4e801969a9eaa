package local

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/client"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/verbs"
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

// exportsVariable matches the command export of the shell, but not that of upkeepctl.
var exportsVariable = regexp.MustCompile(`^export\s+(\w+=|[A-Z_][A-Z\d_]*\b)`)

// scriptFor returns the script for a line, unless the line is for the cluster or is no command at all.
func scriptFor(line string) (script string, ok bool) {
	typed := shell.FirstWord(line)
	first := strings.ToLower(typed)
	lowered := first + line[len(typed):]
	commands, _, _ := shell.Outline(line) // after a syntax error, the first word decides
	known := words(func(verbs.Verb) bool { return true })
	switch {
	case first == "export" && !exportsVariable.MatchString(lowered):
		return "upkeepctl " + lowered, true
	case needsShell(strings.Fields(lowered)), lab.IsVerb(first) && shellSyntax.MatchString(line):
		return lowered, true
	case slices.ContainsFunc(commands, needsShell): // a pipe, a loop, or several commands
		return line, true
	case first == "" || slices.Contains(known, first) || memberWord.MatchString(first):
		return "", false
	case shell.IsScript(line) && !shell.Has(first): // another loop, or an assignment
		return line, true
	}
	// upkeepctl explains its own misspellings.
	return "upkeepctl " + line, vocabulary.MayBeginClient(first) ||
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
	p.shell = labrun.PromptShell(p.cluster, p.virtual, absolute("."), commands)
	return p.shell.KeepJobs()
}

// runScript runs a script in the shell, and prints its output and its errors.
func (p *prompt) runScript(ctx context.Context, script string) error {
	return client.RunTyped(ctx, p.shell, script, p.editor, shell.Terminal{})
}

func (p *prompt) runVerb(ctx context.Context, c *shell.Call) error {
	words := append([]string{c.Name}, c.Args...)
	if vocabulary.IsForClient(words) {
		return p.runClient(ctx, c)
	}
	return p.execute(ctx, words)
}

// client returns upkeepctl with the endpoints of the cluster.
func (p *prompt) client() client.Program {
	return client.Program{Path: findCtl(), Environ: p.cluster.commandEnviron(), Cluster: p.cluster}
}

// runClient runs upkeepctl, also for the names of etcd's tools.
func (p *prompt) runClient(ctx context.Context, c *shell.Call) error {
	if other, is := p.cluster.(attached); is {
		if err := other.checkRunning(ctx); err != nil {
			return err
		}
	}
	if !slices.Contains(lab.Programs, c.Name) {
		c.Args = append([]string{c.Name}, c.Args...)
	}
	c.Name = "upkeepctl"
	if words := vocabulary.Operands(c.Args); len(words) > 0 && selfReporting[words[0]] != "" {
		defer p.out.omitReports(selfReporting[words[0]])()
	}
	c.Args = withSnapshotPaths(c.Args, func(name string) string { return p.sourcePath(ctx, name) })
	program := p.client()
	program.Patient = p.script
	return program.Run(ctx, c)
}

// sourcePath returns the file of the snapshot with a name. It returns the name if there is none, or if a file has it.
func (p *prompt) sourcePath(ctx context.Context, name string) string {
	if _, err := os.Stat(name); p.virtual && errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(p.cluster.SnapshotFile(ctx, name), name)
	}
	return snapshotOrPath(p.dir, name)
}

// withSnapshotPaths passes each argument to pathOf in whose place upkeepctl expects a source.
func withSnapshotPaths(args []string, pathOf func(name string) string) []string {
	operands := vocabulary.Operands(args)
	if len(operands) == 0 || !slices.Contains([]string{"diff", "export", "import", "undo", "inspect"}, operands[0]) {
		return args
	}
	takesOperands := operands[0] != "undo" && operands[0] != "inspect"
	args = slices.Clone(args)
	for i := slices.Index(args, operands[0]) + 1; i < len(args); i++ {
		flag, value, isJoined := strings.Cut(args[i], "=")
		isOperand := !slices.Contains([]string{"--prefix", "--plan", "-w", "--write-out"}, args[i-1]) &&
			strings.Trim(args[i], "0123456789") != "" // a number is a revision
		switch {
		case isJoined && (flag == "--from" || flag == "--data-dir"):
			args[i] = flag + "=" + pathOf(value)
		case args[i-1] == "--from", args[i-1] == "--data-dir", isOperand && takesOperands:
			args[i] = pathOf(args[i])
		}
	}
	return args
}

// selfReporting maps the commands of upkeepctl that print their effect to the same commands of the cluster.
var selfReporting = map[string]string{"defrag": "defrag", "compact": "compact", "compaction": "compact"}
