// Package vocabulary knows the commands of upkeepctl that users type without the name of the program: at the prompt of
// a local cluster, in labs and in missions. Package verbs has the commands of the cluster.
//
// The lists repeat a little of upkeepctl, because linking it would make every member larger. A test compares them.
package vocabulary

import (
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Client lists the commands that only upkeepctl has. It lacks export, which is also a command of the shell.
var Client = strings.Fields("adopt auth backup compaction completion del diff downgrade elect endpoint get hashkv " +
	"import inspect lease limit lock maintenance make-mirror member migrate move-leader options put role txn undo " +
	"user version watch")

// Shared maps the commands of both the cluster and upkeepctl to the subcommands that only upkeepctl has.
var Shared = map[string][]string{
	"alarm": {"list", "disarm"}, "snapshot": {"save", "status", "verify", "restore"},
	"check": nil, "compact": nil, "defrag": nil, "restore": nil,
}

// Flag matches a flag, but not a negative duration such as -1h.
var Flag = regexp.MustCompile(`^--?[^\d.-]`)

// IsForClient reports whether a command is in Client, or is a shared one in a form that only upkeepctl has.
func IsForClient(words []string) bool {
	if len(words) == 0 {
		return false
	}
	subcommands, shared := Shared[words[0]]
	if !shared || len(words) == 1 {
		return slices.Contains(Client, words[0])
	}
	return slices.Contains(subcommands, words[1]) || slices.ContainsFunc(words[1:], Flag.MatchString) ||
		words[0] == "check" && !strings.HasSuffix(words[1], "after-cleanup") // upkeepctl checks a file
}

// MayBeginClient reports whether upkeepctl may understand a line whose first word is no command. It accepts flags
// before a command, and the beginning of a command.
func MayBeginClient(first string) bool {
	begins := func(command string) bool { return len(first) > 1 && strings.HasPrefix(command, first) }
	return Flag.MatchString(first) || slices.ContainsFunc(Client, begins)
}

// NextOfVerb returns the words that can follow the beginning of a command of package verbs.
func NextOfVerb(words, members []string) []string {
	at := slices.IndexFunc(verbs.Table, func(v verbs.Verb) bool { return v.Name == words[0] })
	if at < 0 {
		return nil
	}
	takes, position := verbs.Table[at].Takes, len(words)-1
	if verbs.Table[at].TakesMembers() { // as in kill 2 3
		position = 0
	}
	switch {
	case position >= len(takes):
		return nil
	case takes[position].Field == verbs.Member || takes[position].Field == verbs.To:
		return append([]string{"leader", "follower"}, members...)
	}
	return slices.Clone(takes[position].Values)
}
