package lab

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
)

// A mistyped command changes nothing, so it does not count as a command of the learner's own.

// Exit statuses of the shell and of the clients.
const (
	statusError        = 1
	statusNotFound     = 127
	statusBadArguments = 128
)

// helpingGroups has the subcommands of groups that print their help for any other word, and then succeed.
var helpingGroups = map[string][]string{
	"alarm": {"disarm", "list"}, "lease": {"grant", "keep-alive", "list", "revoke", "timetolive"},
}

// namesNoCommand reports whether the arguments of a client begin with a command that does not exist.
func namesNoCommand(args []string) bool {
	isNone := func(word string, commands []string) bool {
		isMeant := func(command string) bool { return strings.HasPrefix(command, word) } // clients accept abbreviations
		return !strings.ContainsAny(word, "-$`") && !slices.ContainsFunc(commands, isMeant)
	}
	if len(args) > 1 && helpingGroups[args[0]] != nil {
		return isNone(args[1], helpingGroups[args[0]])
	}
	commands := slices.AppendSeq(slices.Clone(vocabulary.Client), maps.Keys(vocabulary.Shared))
	return len(args) > 0 && isNone(args[0], commands)
}

// wasRefused reports whether a line is a single command that has failed without an effect. The caller has checked that
// the revision is the same as before.
func (s *Session) wasRefused(ctx context.Context, line string, err error) bool {
	commands, _, _ := shell.Outline(line) // none after a syntax error
	if len(commands) != 1 {
		return false
	}
	switch words := commands[0]; shell.Code(err) {
	case statusNotFound, statusBadArguments:
		return true
	case statusError:
		// In a cluster with a fault, a write that has timed out may still be applied. A script may fail at any point.
		w, ok := s.cluster.(witness)
		isSimple := slices.Contains(Programs, words[0]) || isBare(words) || IsVerb(words[0]) ||
			words[0] == "write" || words[0] == "wait"
		return ok && isSimple && w.IsIntact(ctx)
	}
	return false
}
