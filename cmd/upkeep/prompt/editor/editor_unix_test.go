//go:build unix

package editor

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/course/shell"
)

// typing returns an editor on a terminal at which keys are pressed, and a function that returns its whole output.
func typing(t *testing.T, keys string) (e *Editor, shown func() string) {
	window, terminal, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close(); window.Close() })
	output := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(window) // fails when the terminal is closed
		output <- text
	}()
	e = New(terminal, terminal)
	e.keys.from = strings.NewReader(keys)
	e.Complete = func(_ context.Context, line string) []string {
		return slices.DeleteFunc([]string{"start", "status", "dir/", "xä", "xö"}, func(word string) bool {
			return !strings.HasPrefix(word, shell.LastWord(line))
		})
	}
	return e, func() string { terminal.Close(); return string(<-output) }
}

// commands returns all commands and the last error, separated by bars.
func commands(t *testing.T, e *Editor) (all string) {
	for {
		line, err := e.ReadLine(t.Context(), "? ")
		if err == nil {
			line, err = e.Finish(t.Context(), line)
		}
		if err == nil {
			all += line + "|"
		} else if !errors.Is(err, ErrAbandoned) {
			return all + err.Error()
		}
	}
}

const up, paste = "\x1b[A", "\x1b[200~"

func TestKeys(t *testing.T) {
	t.Setenv(HistoryVariable, "")
	long := strings.Repeat("x", fullLine+9)
	for _, c := range []struct{ keys, want, shows string }{
		{"half\x03\x03a\r\x03b\x03\x03c\r", "a|c|EOF", "press Ctrl-C again"},
		{"\x03\x03a\r", "interrupted", ""},
		{"a\r\x04b\r", "a|EOF", ""},
		{"put 'open\r\x03a\r", "a|EOF", "> ^C"},
		{"s\t\tt\td\t\rx\t\r", "status dir/|x|EOF", "start   status"},
		{"for i in 1\rdo\r\tb\rdone\r" + up + "\r", "for i in 1\ndo\nb\ndone|for i in 1; do b; done|EOF", ""},
		{"$ bin/upkeepctl get \\\r k\r$ upkeep local kill 1\r", "bin/upkeepctl get \\\n k|kill 1|EOF", ""},
		{paste + "$ a\rOK\rupkeep> s\tb\r" + pasteEnd + paste + "c\r" + pasteEnd, "a|s\tb|c|EOF", ""},
		{long + "\r", long + "|EOF", ""},
	} {
		e, shown := typing(t, c.keys)
		if got, output := commands(t, e), shown(); got != c.want || !strings.Contains(output, c.shows) {
			t.Errorf("%q gives %q, want %q and %q in\n%s", c.keys, got, c.want, c.shows, output)
		}
	}
}

func TestHistoryOmitsPasswords(t *testing.T) {
	t.Setenv(HistoryVariable, filepath.Join(t.TempDir(), "history"))
	first, _ := typing(t, "get users/a\ruser list\ruser add a:hidden\rus a b:hidden\rget k --user \\\ra:hidden\r"+
		"export ETCDCTL_USER=a:hidden\recho hidden | user passwd a\rget k --password=hidden\r")
	commands(t, first)
	if saved, err := os.ReadFile(historyPath()); string(saved) != "get users/a\nuser list\n" {
		t.Errorf("the file has %q: %v", saved, err)
	}
	second, _ := typing(t, up+up+"\r")
	if got := commands(t, second); got != "get users/a|EOF" {
		t.Errorf("the next run recalls %q", got)
	}
}
