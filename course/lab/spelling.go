package lab

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
)

// attempt is a line that the learner has run.
type attempt struct {
	commands            []string // those that the lab has not taken yet
	failed, interrupted bool
	endpoint            string // of commands that name none
}

// take removes the first commands if they are the wanted ones, and returns their number. fails is set if the last
// wanted command must fail.
func (a *attempt) take(wanted []string, fails bool) (n int) {
	for ; n < len(wanted) && len(a.commands) > 0 && a.same(a.commands[0], wanted[n]); n++ {
		mustFail := fails && n == len(wanted)-1
		// A watch runs until something ends it: Ctrl-C, or the command timeout, which then reports a failure.
		isEndless := !mustFail && (strings.HasPrefix(wanted[n], "timeout ") || strings.HasPrefix(wanted[n], "await "))
		wasEnded := a.interrupted || strings.HasPrefix(a.commands[0], "timeout ")
		if !(isEndless && wasEnded) && (a.interrupted || a.failed != mustFail) {
			break
		}
		a.commands = a.commands[1:]
	}
	return n
}

// begins reports whether the first command that the lab has not taken is the wanted one, whatever its outcome.
func (a *attempt) begins(wanted string) bool {
	return len(a.commands) > 0 && a.same(a.commands[0], wanted)
}

// same reports whether two lines are spellings of one command.
func (a *attempt) same(typed, wanted string) bool {
	x, errX := Words(typed)
	y, errY := Words(wanted)
	return errX == nil && errY == nil && slices.Equal(a.plainWords(x), a.plainWords(y))
}

var (
	synonyms = map[string]string{
		"etcdctl": "upkeepctl", "etcdutl": "upkeepctl", "upkeepctl": "upkeepctl",
		"compaction": "compact", "sleep": "wait", "-w": "--write-out",
	}
	flagsWithValue = []string{
		"--bump-revision", "--command-timeout", "--consistency", "--data-dir", "--endpoints", "--lease", "--limit",
		"--page", "--rev", "--write-out",
	}
	plainAddress = strings.NewReplacer("http://", "", "localhost", "127.0.0.1")
)

// plainWords returns a command in one fixed spelling: with sorted flags at the end, and without the words that only
// limit its time or name the usual endpoint. It does not matter which format -w selects.
func (a *attempt) plainWords(words []string) (plain []string) {
	if len(words) > 0 && words[0] == "ETCDCTL_API=3" {
		words = words[1:]
	}
	if len(words) > 2 && (words[0] == "retry" || words[0] == "timeout" || words[0] == "await") {
		words = words[2:]
	}
	if isBare(words) {
		plain = []string{"upkeepctl"}
	}
	var flags []string
	for i := 0; i < len(words); i++ {
		if !strings.HasPrefix(words[i], "-") {
			plain = append(plain, cmp.Or(synonyms[shell.WithoutPath(words[i])], words[i]))
			continue
		}
		name, value, hasValue := strings.Cut(words[i], "=")
		name = cmp.Or(synonyms[name], name)
		if !hasValue && slices.Contains(flagsWithValue, name) && i+1 < len(words) {
			i++
			value = words[i]
		}
		if name == "--write-out" {
			value = ""
		}
		value = plainAddress.Replace(value)
		if name != "--command-timeout" && (name != "--endpoints" || value != plainAddress.Replace(a.endpoint)) {
			flags = append(flags, name+"="+value)
		}
	}
	slices.Sort(flags)
	return append(plain, flags...)
}

// memberOfClient matches the forms of "member" that belong to upkeepctl. The others control the members of a lab.
var memberOfClient = regexp.MustCompile(`^member (list|update|leave|add .*--peer-urls|(remove|promote) [0-9a-f]{8})`)

// isBare reports whether a command is one of upkeepctl, without the name of the program.
func isBare(words []string) bool {
	return vocabulary.IsForClient(words) && (words[0] != "member" || memberOfClient.MatchString(strings.Join(words, " ")))
}
