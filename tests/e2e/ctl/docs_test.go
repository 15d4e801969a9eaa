package ctl

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

var (
	// calls matches command lines in code blocks and between backquotes, up to the first character that the shell
	// interprets.
	calls     = regexp.MustCompile("(?:^|[\\s`(])(?:bin/)?(upkeepctl|upkeep|etcdctl|etcdutl) ([^`|;&)>#\n]+)")
	joined    = regexp.MustCompile(`\\\n\s*`)
	serverOwn = regexp.MustCompile(`(?m)^  --([a-z0-9-]+)(?: |$)`)
)

// otherCalls matches commands for the v2 API, which the help of the tools does not list, and commands in which upkeep is only a name.
var otherCalls = regexp.MustCompile("(ETCDCTL_API=2 etcdctl|helm install|kubectl scale|kubectl delete) [^`\n]*")

// innerCall matches `upkeep local exec` up to the program that it runs, which has flags of its own.
var innerCall = regexp.MustCompile("(upkeep local exec[^`\n]*?) -- ")

// TestDocumentedCommands checks that every command and flag in the documentation exists. Package tests/e2e/manual runs
// those in console blocks.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	trees := map[string]helpTree{}
	for name, path := range map[string]string{"upkeepctl": upkeepctl, "etcdctl": proc.Peer(t, "etcdctl"), "etcdutl": proc.Peer(t, "etcdutl")} {
		tree, err := readHelp(path)
		if err != nil {
			t.Fatal(err)
		}
		trees[name] = tree
	}
	flagsOf := map[string][]string{}
	for _, command := range []string{"", "local", "learn"} {
		help, err := exec.Command(proc.Build(t, "upkeep"), strings.Fields(command+" --help")...).Output()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range serverOwn.FindAllStringSubmatch(string(help), -1) {
			flagsOf[command] = append(flagsOf[command], m[1])
		}
	}
	seen := 0
	for _, path := range documents(t) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text = innerCall.ReplaceAll(text, []byte("$1 ; "))
		for _, m := range calls.FindAllStringSubmatch(joined.ReplaceAllString(otherCalls.ReplaceAllString(string(text), ""), ""), -1) {
			seen++
			var wrong []string
			if tree := trees[m[1]]; tree != nil {
				wrong = tree.unknown(splitQuoted(m[2]))
			} else {
				wrong = unknownToServer(splitQuoted(m[2]), flagsOf)
			}
			if len(wrong) > 0 {
				t.Errorf("%s: `%s %s`: unknown %v", filepath.Base(path), m[1], strings.TrimSpace(m[2]), wrong)
			}
		}
	}
	if seen < 100 {
		t.Errorf("found only %d command lines", seen)
	}
}

func documents(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(proc.Root(t), "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs/exercises/README.md"} {
		all = append(all, filepath.Join(proc.Root(t), page))
	}
	return all
}

// unknown returns the errors in a command line: its first word if there is no such command, and the flags that the
// command does not have.
func (tree helpTree) unknown(words []string) (wrong []string) {
	path, flags := tree.find(words)
	if first := words[0]; path == "" && regexp.MustCompile(`^[a-z-]+$`).MatchString(first) && isCommandLine(words) {
		wrong = append(wrong, "command "+first)
	}
	for _, name := range flags {
		known := regexp.MustCompile(`^[^a-zA-Z]`).MatchString(name) // for example "…"
		for at := path; !known; at = parentOf(at) {
			known = slices.ContainsFunc(tree[at], func(f helpFlag) bool { return f.name == name || f.short == name })
			if at == options {
				break
			}
		}
		if !known {
			wrong = append(wrong, "--"+name)
		}
	}
	return wrong
}

// isCommandLine reports whether words are a command line, and not a sentence that begins with the name of the program.
func isCommandLine(words []string) bool {
	return len(words) == 1 || strings.HasPrefix(words[1], "-")
}

func unknownToServer(words []string, flagsOf map[string][]string) (wrong []string) {
	if len(words) == 0 {
		return nil // a sentence that mentions the program, and not a command line
	}
	command := words[0]
	if flagsOf[command] == nil {
		command = ""
	}
	for _, word := range words {
		if word == "--" {
			command = "" // the flags after -- are passed to the members
			continue
		}
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if !strings.HasPrefix(word, "--") || name == "help" || name == "version" || slices.Contains(flagsOf[command], name) {
			continue
		}
		wrong = append(wrong, "--"+name)
	}
	return wrong
}
