// Package verbs defines the commands that control a cluster on this machine.
//
// It exports the released names of package internal/harness/verbs, which documents them.
package verbs

import (
	"net/http"
	"net/url"

	"github.com/upkeep-kv/upkeep/internal/harness/verbs"
)

type (
	Argument     = verbs.Argument
	Cluster      = verbs.Cluster
	Command      = verbs.Command
	Error        = verbs.Error
	Field        = verbs.Field
	MemberStatus = verbs.MemberStatus
	Roles        = verbs.Roles
	Status       = verbs.Status
	Verb         = verbs.Verb
)

const (
	Leader          = verbs.Leader
	Follower        = verbs.Follower
	KeepStreamed    = verbs.KeepStreamed
	KeepRenewed     = verbs.KeepRenewed
	KeepGranted     = verbs.KeepGranted
	LostAnswer      = verbs.LostAnswer
	Unavailable     = verbs.Unavailable
	TooManyRequests = verbs.TooManyRequests
	Hang            = verbs.Hang
	Late            = verbs.Late
	Compacted       = verbs.Compacted
	Blocked         = verbs.Blocked
	Member          = verbs.Member
	What            = verbs.What
	Message         = verbs.Message
	To              = verbs.To
	By              = verbs.By
	Until           = verbs.Until
	Speed           = verbs.Speed
	Rate            = verbs.Rate
	Key             = verbs.Key
	Name            = verbs.Name
	Client          = verbs.Client
	Owner           = verbs.Owner
	Prefix          = verbs.Prefix
	Only            = verbs.Only
	Count           = verbs.Count
	Share           = verbs.Share
	Keep            = verbs.Keep
	Flags           = verbs.Flags
	Revision        = verbs.Revision
	Bump            = verbs.Bump
)

var (
	Conditions = verbs.Conditions
	Faults     = verbs.Faults
	Keeps      = verbs.Keeps
	Table      = verbs.Table
)

func Conflict(format string, args ...any) error { return verbs.Conflict(format, args...) }

func Handler(c Cluster) http.Handler { return verbs.Handler(c) }

func HelpText(supported func(Verb) bool) string { return verbs.HelpText(supported) }

func Impossible(format string, args ...any) error { return verbs.Impossible(format, args...) }

func MissingMajority(missing []string) error { return verbs.MissingMajority(missing) }

func Refuse(w http.ResponseWriter, err error) { verbs.Refuse(w, err) }

func Supported(c Cluster, command Command) error { return verbs.Supported(c, command) }

func Unknown(word string) error { return verbs.Unknown(word) }

func ParseLine(line string) (Command, error) { return verbs.ParseLine(line) }

func ParseLines(line string) ([]Command, error) { return verbs.ParseLines(line) }

func ParseRequest(path string, query url.Values) (Command, error) {
	return verbs.ParseRequest(path, query)
}

func ParseWords(words []string) ([]Command, error) { return verbs.ParseWords(words) }
