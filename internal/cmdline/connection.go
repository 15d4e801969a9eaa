package cmdline

import (
	"io"
	"regexp"
	"slices"
	"strings"
)

// Connection has the flags with which upkeepctl reaches a cluster, each as one word of a shell: --name=value. Without
// them, a pasted command would go to whichever cluster answers at the default address.
type Connection []string

var (
	commands = regexp.MustCompile(Pattern)
	words    = regexp.MustCompile(`(?:'[^']*'|\\.|\S)+`)
)

// To returns a connection to other endpoints, with the same certificates and user.
func (c Connection) To(endpoints []string) Connection {
	return c.complete([]string{Word("--endpoints=" + strings.Join(endpoints, ","))})
}

// Complete adds the flags to each command in a text that connects to a cluster. The flags that a command has already
// take precedence, so a second call changes nothing.
func (c Connection) Complete(text string) string {
	if len(c) == 0 {
		return text
	}
	return commands.ReplaceAllStringFunc(text, func(command string) string {
		return "`" + strings.Join(c.complete(words.FindAllString(strings.Trim(command, "`"), -1)), " ") + "`"
	})
}

func (c Connection) complete(command []string) []string {
	end := slices.Index(command, "--") // no flag can follow it
	if end < 0 {
		end = len(command)
	}
	has := map[string]bool{}
	for _, word := range command[:end] {
		has[nameOf(word)] = true
	}
	restores := slices.Index(command, "restore") == 1 || (slices.Index(command, "snapshot") == 1 && has["restore"])
	if has["--help"] || has["--data-dir"] || has["--repository"] || (restores && !has["--online"]) {
		return command // it needs no cluster
	}
	has["--discovery-srv"] = has["--discovery-srv"] || has["--endpoints"] // the domain would override the endpoints
	missing := slices.DeleteFunc(slices.Clone(c), func(flag string) bool { return has[nameOf(flag)] })
	return slices.Insert(command, end, missing...)
}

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
