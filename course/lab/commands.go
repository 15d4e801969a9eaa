package lab

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Programs are the programs that labs and learners may call.
var Programs = []string{"upkeepctl", "etcdctl", "etcdutl"}

// labCommands are the commands that exist only in labs. They are neither programs nor commands of package verbs.
var labCommands = []string{
	"write", "verify", "wait", "timeout", "retry", "printf", "every", "serve", "served", "await", "etcd",
}

// IsVerb reports whether a word is a command of package verbs.
func IsVerb(word string) bool {
	return slices.ContainsFunc(verbs.Table, func(v verbs.Verb) bool { return v.Name == word })
}

// InMission reports whether a learner may use a command of package verbs in a mission.
func InMission(verb string) bool { return slices.Contains(vocabulary.OfOperators, verb) }

// Note returns the value of a note, and reports whether it has one yet.
func (s *Session) Note(name string) (string, bool) { return s.noted(name) }

// IsCommand reports whether a line is meant for the shell.
func IsCommand(line string) bool {
	word := shell.FirstWord(strings.TrimSpace(line))
	return slices.Contains(Programs, word) || slices.Contains(labCommands, word) || IsVerb(word) ||
		word == "jobs" || slices.Contains(vocabulary.Client, word) || shell.IsScript(strings.TrimSpace(line))
}

// Write contains the arguments of a command such as "write 20 k 500KB", which writes 20 values of 500 KB. Each "#" in
// the key is replaced by the number of the put.
type Write struct {
	Count, Bytes int
	Key          string
}

const (
	maxWrites     = 10_000
	maxWriteBytes = 1 << 20
	// maxWait is the longest wait in real time, and the longest time limit for the commands "timeout" and "retry". A
	// lab with a longer wait needs virtual time, where the longest wait is longestWait.
	maxWait     = time.Minute
	longestWait = 365 * 24 * time.Hour
)

// ParseWrite parses the arguments of "write".
func ParseWrite(words []string) (w Write, err error) {
	if len(words) < 2 || len(words) > 3 {
		return w, fmt.Errorf("write needs a number, a key and optionally a size, as in: write 20 k 500KB")
	}
	if w.Count, err = strconv.Atoi(words[0]); err != nil || w.Count < 1 || w.Count > maxWrites {
		return w, fmt.Errorf("write %s: the number of puts must be 1 to %d", words[0], maxWrites)
	}
	w.Key = words[1]
	if len(words) == 3 {
		size, err := config.ParseSize(words[2])
		if err != nil || size < 0 || size > maxWriteBytes {
			return w, fmt.Errorf("%q is not a size up to 1MiB, such as 500KB", words[2])
		}
		w.Bytes = int(size)
	}
	return w, nil
}

// ParseWait parses the arguments of "wait".
func ParseWait(words []string) (time.Duration, error) {
	if len(words) == 1 {
		if c, err := verbs.ParseLine("advance " + words[0]); err == nil && c.By > 0 && c.By <= longestWait {
			return c.By, nil
		}
	}
	return 0, fmt.Errorf("wait needs a duration, as in: wait 5s, or wait 2h")
}

// SplitFlags separates "start" or "restart" from the flags for the member.
func SplitFlags(words []string) (command, flags []string) {
	at := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "--") })
	if at < 0 || words[0] != "start" && words[0] != "restart" {
		return words, nil
	}
	return words[:at], words[at:]
}

// ParseVerb parses a command of package verbs. "start" and "restart" may be followed by flags for the member.
func ParseVerb(words []string) (command verbs.Command, flags []string, err error) {
	words, flags = SplitFlags(words)
	if _, err := config.Parse(flags, nil); err != nil {
		return command, nil, err
	}
	command, err = verbs.ParseLine(strings.Join(words, " "))
	return command, flags, err
}

// ParseEvery parses the arguments of "every", such as "1s write 1 k", and returns the pause between two runs.
func ParseEvery(words []string) (pause time.Duration, err error) {
	if len(words) < 2 {
		return 0, errors.New("every needs a duration and a command, as in: every 1s write 1 k")
	}
	return ParseWait(words[:1])
}

// Input returns the text and the program of a command line such as "printf TEXT | PROGRAM ...". It replaces each \n in
// the text with a line break.
func Input(words []string) (text string, program []string, err error) {
	if len(words) < 4 || words[2] != "|" || !slices.Contains(Programs, words[3]) {
		return "", nil, fmt.Errorf(`printf needs a text and a program that reads it, as in: printf 'mod("k") = "2"\n\nput k new\n\n\n' | upkeepctl txn`)
	}
	return strings.ReplaceAll(words[1], `\n`, "\n"), words[3:], nil
}

// ParseLimit parses the arguments of "timeout" or "retry", such as "2 upkeepctl watch k", and returns the time limit.
func ParseLimit(verb string, words []string) (time.Duration, error) {
	if len(words) >= 2 {
		if limit, err := shell.Seconds(words[0]); err == nil && limit > 0 && limit <= maxWait {
			return limit, nil
		}
	}
	return 0, fmt.Errorf("%s needs a number of seconds up to 60 and a command, as in: %[1]s 2 upkeepctl get k", verb)
}

// variable matches a variable in a command, such as $url1 or the name of a note.
var variable = regexp.MustCompile(`\$([A-Za-z][A-Za-z0-9-]*)`)

var memberVariable = regexp.MustCompile(`^(url|peer|id|dir)([1-9])$`)

// checkCommands returns an error if a command line of a lab is invalid. notes contains the names of the notes that are
// defined above the line.
func (l *Lab) checkCommands(line string, notes map[string]bool) error {
	commands, assigned, err := l.outline(line)
	if err != nil {
		return err
	}
	for _, name := range variable.FindAllStringSubmatch(line, -1) {
		if m := memberVariable.FindStringSubmatch(name[1]); m != nil {
			if err := l.checkMember(m[2]); err != nil {
				return err
			}
		} else if !notes[name[1]] && !slices.Contains(assigned, name[1]) {
			return fmt.Errorf("$%s is neither a note defined above nor a variable such as $url1, $peer1 or $id1", name[1])
		}
	}
	for _, words := range commands {
		if err := l.checkCommand(words); err != nil {
			return err
		}
	}
	return nil
}

var errEmpty = errors.New("the command is empty")

// outline returns the words of each command in a line, and the variables that the shell adds to those of the lab.
func (l *Lab) outline(line string) (commands [][]string, assigned []string, err error) {
	if !l.Shell {
		for _, command := range Commands(line) {
			words, err := Words(command)
			if len(words) == 0 {
				return nil, nil, cmp.Or(err, errEmpty)
			}
			commands = append(commands, words)
		}
		return commands, nil, nil
	}
	commands, assigned, err = shell.Outline(line)
	switch _, quotes := Words(line); {
	case err != nil:
		err = cmp.Or(quotes, err)
	case len(commands) == 0:
		err = errEmpty
	}
	return commands, append(assigned, "rev", "ENDPOINTS"), err
}

func (l *Lab) checkCommand(words []string) (err error) {
	verb, rest := words[0], words[1:]
	switch {
	case slices.Contains(Programs, verb), verb == "etcd", l.Shell && shell.CutsText(words):
		return nil
	case !l.Shell && verb == "printf":
		_, _, err = Input(words)
		return err
	case l.Shell && IsCommand(verb) && strings.Contains(strings.Join(rest, " "), "$"):
		return nil // the arguments are not known yet
	case IsVerb(verb):
		return l.checkVerb(words)
	}
	switch verb {
	case "timeout", "retry":
		if _, err = ParseLimit(verb, rest); err == nil {
			err = l.checkCommand(rest[1:])
		}
	case "write", "verify":
		_, err = ParseWrite(rest)
	case "wait":
		var d time.Duration
		d, err = ParseWait(rest)
		l.Virtual = l.Virtual || d > maxWait
	case "await":
		if len(rest) < 2 {
			return errors.New("await needs a line and a command")
		}
		err = l.checkCommand(rest[1:])
	case "every":
		if _, err = ParseEvery(rest); err != nil {
			return err
		}
		repeated := rest[1:]
		if !l.Shell { // the command may be in quotes
			if repeated, err = Words(strings.Join(repeated, " ")); len(repeated) == 0 {
				return cmp.Or(err, errEmpty)
			}
		}
		err = l.checkCommand(repeated)
	case "serve":
		if len(rest) != 2 {
			err = errors.New("serve needs the name of a service and the prefix that it watches, as in: serve packing orders/")
		}
	case "served":
		if len(rest) != 3 {
			return errors.New("served needs a service, a number and a key, as in: served packing 20 orders/#")
		}
		_, err = ParseWrite(rest[1:])
	default:
		if !shell.Has(verb) {
			err = fmt.Errorf("unknown command %q; course/lab/FORMAT.md lists the commands", verb)
		} else if !l.Shell {
			err = fmt.Errorf(`unknown command %q; it needs the setting "shell: bash"`, verb)
		}
	}
	return err
}

func (l *Lab) checkVerb(words []string) error {
	command, _, err := ParseVerb(words)
	if err != nil {
		return err
	}
	if command.Verb == "add" {
		l.added++
	}
	for _, v := range verbs.Table {
		if v.Name == command.Verb && (v.Virtual || v.Name == "advance" && command.By > maxWait) {
			l.Virtual = true
		}
	}
	for _, number := range []int{command.Member, command.To} {
		if number > 0 {
			if err := l.checkMember(strconv.Itoa(number)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Lab) checkMember(number string) error {
	if n, err := strconv.Atoi(number); err != nil || n < 1 || n > l.Members+l.Spare+l.added {
		return fmt.Errorf("there is no member %s; the members are 1 to %d", number, l.Members+l.Spare+l.added)
	}
	return nil
}
