package editor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	// HistoryVariable names the file of the history.
	HistoryVariable = "UPKEEP_HISTORY"
	historyLines    = 1000
)

// secret matches the commands that may contain a password. upkeepctl also accepts the beginnings of "user add".
var secret = regexp.MustCompile(`(?i)pass(w|phrase|=)|pwd?=|secret|token|authorization|--user\b|_USER=|\s-u|` +
	`://\S*@|(^|[\s|;&(])u(s|se|ser)?\s(.*\s)?(a|ad|add|p|pa|pas|pass)\s`)

// history implements term.History. Its file is a convenience, so errors are ignored.
type history struct {
	path  string // "" for none
	lines []string
}

func historyPath() string {
	if path, isSet := os.LookupEnv(HistoryVariable); isSet {
		return path
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, ".upkeep_history")
	}
	return ""
}

func loadHistory(path string) *history {
	text, _ := os.ReadFile(path)
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), cannotBeEdited)
	if len(lines) > 2*historyLines {
		lines = lines[len(lines)-historyLines:]
		_ = os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
	}
	return &history{path: path, lines: lines}
}

func cannotBeEdited(line string) bool {
	return line == "" || strings.ContainsFunc(line, unicode.IsControl)
}

// remember adds a command. It appends to the file at once, so that several prompts can share it.
func (h *history) remember(line string) {
	if cannotBeEdited(line) || h.Len() > 0 && h.At(0) == line {
		return
	}
	if h.lines = append(h.lines, line); h.path == "" || secret.MatchString(line) {
		return
	}
	if file, err := os.OpenFile(h.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		defer file.Close()
		_, _ = file.WriteString(line + "\n")
	}
}

// Add does nothing, because a line may be an answer, or only a part of a command.
func (*history) Add(string) {}

func (h *history) Len() int          { return len(h.lines) }
func (h *history) At(age int) string { return h.lines[len(h.lines)-1-age] }
