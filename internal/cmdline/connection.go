package cmdline

import (
	"io"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// Connection has the flags with which upkeepctl reaches a cluster, each as one word of a shell: --name=value. Without
// them, a pasted command would go to whichever cluster answers at the default address.
type Connection []string

// To returns a connection to other endpoints, with the same certificates and user.
func (c Connection) To(endpoints []string) Connection {
	return c.complete([]string{Word("--endpoints=" + strings.Join(endpoints, ","))})
}

// lacksFlags follows a command without a mark. It comes from an earlier release, where it may also be a user's text.
const lacksFlags = " (without your connection flags)"

// Complete returns text as upkeepctl prints it: with the flags in each marked command, and without the marks. The flags
// that a command has already take precedence. Call it only once for a text.
func (c Connection) Complete(text string) string {
	var b strings.Builder
	for {
		before, command, after := cut(text)
		b.WriteString(before)
		if command == "" {
			return b.String()
		}
		words := wordsOf(command)
		completed := c.complete(slices.Clone(words))
		var marked bool
		text, marked = strings.CutPrefix(after, mark)
		switch {
		case marked:
			b.WriteString("`" + strings.Join(completed, " ") + "`")
		case needsCluster(words) && len(completed) > len(words):
			b.WriteString("`" + command + "`" + lacksFlags)
		default:
			b.WriteString("`" + command + "`")
		}
	}
}

// complete inserts the flags that a command lacks.
func (c Connection) complete(command []string) []string {
	has, end := namesIn(command)
	has["--discovery-srv"] = has["--discovery-srv"] || has["--endpoints"] // the domain would override the endpoints
	missing := slices.DeleteFunc(slices.Clone(c), func(flag string) bool { return has[nameOf(flag)] })
	return slices.Insert(command, end, missing...)
}

// needsCluster reports whether a command connects to a cluster, unlike one that works on files.
func needsCluster(command []string) bool {
	has, _ := namesIn(command)
	restores := slices.Index(command, "restore") == 1 || (slices.Index(command, "snapshot") == 1 && has["restore"])
	return !has["--help"] && !has["--data-dir"] && !has["--repository"] && (!restores || has["--online"])
}

// namesIn returns the words of a command before "--", which no flag can follow, and their number. Flags lose their
// values.
func namesIn(command []string) (has map[string]bool, end int) {
	if end = slices.Index(command, "--"); end < 0 {
		end = len(command)
	}
	has = map[string]bool{}
	for _, word := range command[:end] {
		has[nameOf(word)] = true
	}
	return has, end
}

// shellWord matches a fixed word, or a result of Word.
var shellWord = lazyregexp.New(`(?:'[^']*'|\\.|\S)+`)

func wordsOf(command string) []string { return shellWord.FindAllString(command, -1) }

func nameOf(flag string) string {
	name, _, _ := strings.Cut(flag, "=")
	return name
}

// Writer returns a writer that completes the commands in each write.
func (c Connection) Writer(out io.Writer) io.Writer { return writer{c, out} }

type writer struct {
	connection Connection
	out        io.Writer
}

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.out, w.connection.Complete(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
