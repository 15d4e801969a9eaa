package ctl

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// The kinds of comparison. In each of them, the expected output is that of etcd's tool on etcd.
const (
	onEtcd   = "upkeepctl with %s"        // compared with the output of upkeepctl on etcd
	onUpkeep = "%s on Upkeep and on etcd" // compared with the output of etcd's tool on Upkeep

	options = "" // the path of the global flags in a helpTree
)

// notCompared lists the commands and flags that no command line of these tests contains, with the reason.
var notCompared = map[string]string{
	"etcdctl --discovery-srv":            "needs a DNS server",
	"etcdctl --discovery-srv-name":       "the same",
	"etcdctl --insecure-discovery":       "the same",
	"etcdctl --insecure-skip-tls-verify": "tests/e2e/tls",
	"etcdctl check perf --auto-compact":  "a minute long: TestCheckPerf in the full run",
	"etcdctl check perf --auto-defrag":   "the same",
}

// offline lists commands that use neither a server nor a file, so that their output cannot differ on Upkeep.
var offline = []string{"completion", "options", "version"}

// helpFlag is a flag as shown in the help.
type helpFlag struct{ short, name, kind string }

// helpTree maps the path of a command, such as "lease grant", to its flags. The empty path has the global flags.
type helpTree map[string][]helpFlag

var (
	flagLine    = regexp.MustCompile(`(?m)^ {2,6}(?:-(\w), )?--([a-z-]+)(?: (\w+))?(?:  |$)`)
	commandLine = regexp.MustCompile(`(?m)^  ([a-z-]+) +\S`)
)

func flagsIn(help string) []helpFlag {
	help, _, _ = strings.Cut(help, "\nGlobal Flags:") // the rest lists the flags of the parent command
	var flags []helpFlag
	for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
		flags = append(flags, helpFlag{m[1], m[2], m[3]})
	}
	return flags
}

// commandsIn returns the subcommands that a help text lists.
func commandsIn(help string) []string {
	help, _, _ = strings.Cut(help, "\nFlags:")    // later text may look like a list of commands
	_, help, _ = strings.Cut(help, "[command]\n") // missing if the command has no subcommands
	var all []string
	for _, match := range commandLine.FindAllStringSubmatch(help, -1) {
		if !program.MatchString(match[1]) { // a line that begins with the name of a program is an example
			all = append(all, match[1])
		}
	}
	return all
}

// helps caches the help trees of programs.
var helps = struct {
	mu    sync.Mutex
	trees map[string]helpTree
}{trees: map[string]helpTree{}}

// readHelp returns the help tree of a program. It asks the program only once.
func readHelp(program string) (helpTree, error) {
	helps.mu.Lock()
	defer helps.mu.Unlock()
	if tree, ok := helps.trees[program]; ok {
		return tree, nil
	}
	tree, err := askHelp(program)
	if err == nil {
		helps.trees[program] = tree
	}
	return tree, err
}

func askHelp(program string) (helpTree, error) {
	help := func(args ...string) (string, error) {
		if program == upkeepctl { // its commands are part of this test program
			var out bytes.Buffer
			if code := command.Run(args, nil, &out, &out); code != 0 {
				return "", fmt.Errorf("upkeepctl %s: exit status %d: %s", strings.Join(args, " "), code, &out)
			}
			return out.String(), nil
		}
		out, err := exec.Command(program, args...).Output()
		if err != nil {
			return "", fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
		}
		return string(out), nil
	}
	tree := helpTree{}
	var walk func(path []string) error
	walk = func(path []string) error {
		text, err := help(append(slices.Clone(path), "--help")...)
		if err != nil {
			return err
		}
		tree[strings.Join(path, " ")] = flagsIn(text)
		for _, name := range commandsIn(text) {
			if name == "help" {
				continue
			}
			if err := walk(append(slices.Clone(path), name)); err != nil {
				return err
			}
		}
		return nil
	}
	if err := walk(nil); err != nil {
		return nil, err
	}
	if _, ok := tree["options"]; ok { // etcdutl shows the global flags here
		text, err := help("options")
		if err != nil {
			return nil, err
		}
		tree[""] = flagsIn(text)
	}
	return tree, nil
}

// find returns the path of the command at the start of words, and the names of the flags in words. Like the tools, it
// accepts every unambiguous prefix of a command name.
func (tree helpTree) find(words []string) (path string, flags []string) {
	takesValue := func(name string) bool {
		for at := path; ; at = parentOf(at) {
			for _, f := range tree[at] {
				if f.name == name || f.short == name {
					return f.kind != ""
				}
			}
			if at == options {
				return false
			}
		}
	}
	descending := true
	for i := 0; i < len(words); i++ {
		word := words[i]
		switch {
		case word == "--":
			return path, flags
		case strings.HasPrefix(word, "-") && len(word) > 1:
			name, _, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
			flags = append(flags, name)
			if !hasValue && takesValue(name) {
				i++
			}
		case descending:
			child, ok := tree.child(path, word)
			if !ok {
				descending = false
				continue
			}
			path = child
		}
	}
	return path, flags
}

// parentOf returns the path of the parent command. For a top-level command, this is the empty path, which has the
// global flags.
func parentOf(path string) string { return path[:max(0, strings.LastIndex(path, " "))] }

func (tree helpTree) child(path, word string) (string, bool) {
	prefix := ""
	if path != "" {
		prefix = path + " "
	}
	var found []string
	for other := range tree {
		name, below := strings.CutPrefix(other, prefix)
		if !below || name == "" || strings.Contains(name, " ") {
			continue
		}
		if name == word {
			return other, true
		}
		if strings.HasPrefix(name, word) {
			found = append(found, other)
		}
	}
	if len(found) == 1 {
		return found[0], true
	}
	return "", false
}

// coverage records the command lines that were compared.
type coverage struct {
	mu    sync.Mutex
	lines map[[2]string][][]string // the words of each command line, by kind of comparison and tool
}

var compared = coverage{lines: map[[2]string][][]string{}}

func (c *coverage) note(kind, tool string, steps []step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := [2]string{kind, tool}
	for _, st := range steps {
		c.lines[key] = append(c.lines[key], splitQuoted(st.args))
		for _, pair := range st.env {
			if name, _, found := strings.Cut(pair, "="); found && strings.HasPrefix(name, "ETCDCTL_") {
				flag := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, "ETCDCTL_"), "_", "-"))
				c.lines[key] = append(c.lines[key], []string{"--" + flag + "=set"})
			}
		}
	}
}

// gaps returns the commands and flags of etcd's tools that no comparison has used.
func (c *coverage) gaps() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var left []string
	for _, tool := range []string{"etcdctl", "etcdutl"} {
		path, _ := filepath.Abs(filepath.Join("../../../bin/peer", tool))
		if _, err := os.Stat(path); err != nil {
			continue // the tests were skipped
		}
		tree, err := readHelp(path)
		if err != nil {
			return []string{err.Error()}
		}
		for _, kind := range []string{onEtcd, onUpkeep} {
			left = append(left, missing(tree, tool, kind, c.lines[[2]string{kind, tool}])...)
		}
	}
	return left
}

func missing(tree helpTree, tool, kind string, lines [][]string) []string {
	seen := map[string]bool{}
	for _, words := range lines {
		path, flags := tree.find(words)
		seen[path] = true
		for _, name := range flags {
			for at := path; ; at = parentOf(at) {
				known := tree[at]
				if i := slices.IndexFunc(known, func(f helpFlag) bool { return f.name == name || f.short == name }); i >= 0 {
					seen[strings.TrimSpace(at+" --"+known[i].name)] = true
				}
				if at == options {
					break
				}
			}
		}
	}
	parents := map[string]bool{}
	for path := range tree {
		parents[parentOf(path)] = true
	}
	var left []string
	need := func(what string) {
		command, _, _ := strings.Cut(what, " ")
		if _, excused := notCompared[tool+" "+what]; seen[what] || excused || kind == onUpkeep && slices.Contains(offline, command) {
			return
		}
		left = append(left, fmt.Sprintf(kind+": %s", tool, what))
	}
	for path, flags := range tree {
		if !parents[path] {
			need(path)
		}
		for _, f := range flags {
			if f.name != "help" {
				need(strings.TrimSpace(path + " --" + f.name))
			}
		}
	}
	slices.Sort(left)
	return left
}

// wholeRun reports whether all tests of the package were selected.
func wholeRun() bool {
	if testing.Short() {
		return false
	}
	for _, name := range []string{"test.run", "test.skip", "test.list"} {
		if f := flag.Lookup(name); f != nil && f.Value.String() != "" {
			return false
		}
	}
	return true
}

// TestHelpTree checks that upkeepctl has every command of etcdctl and etcdutl, with the same flags, shorthands and
// types. The text of the help may differ.
func TestHelpTree(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	ours, err := readHelp(upkeepctl)
	if err != nil {
		t.Fatal(err)
	}
	for tool, least := range map[string]int{"etcdctl": 60, "etcdutl": 8} {
		theirs, err := readHelp(proc.Peer(t, tool))
		if err != nil {
			t.Fatal(err)
		}
		if len(theirs) < least {
			t.Errorf("found only %d commands of %s", len(theirs), tool)
		}
		for path, flags := range theirs {
			here, ok := ours[path]
			if !ok {
				t.Errorf("%s %s: upkeepctl does not have this command", tool, path)
			}
			for _, f := range flags {
				if f.name == "help" || f.name == "timeout" && !opensFile(path) {
					// upkeepctl hides the global flag --help. It has --timeout only for commands that open a file, and
					// etcdutl has it for all commands.
					continue
				}
				if !slices.Contains(here, f) && !slices.Contains(ours[options], f) {
					t.Errorf("%s %s: upkeepctl does not have the flag %+v, only %v", tool, path, f, here)
				}
			}
		}
	}
}

func opensFile(path string) bool {
	return slices.Contains([]string{"defrag", "hashkv", "migrate", "snapshot status", "snapshot restore"}, path)
}
