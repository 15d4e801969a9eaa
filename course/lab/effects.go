package lab

import (
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
)

// effect says what a typed command can do to a cluster.
type effect int

const (
	reads      effect = iota
	passes            // changes no key, but lets time pass or keeps a lease alive
	writesKeys        // changes only keys
	unknown           // may change anything
)

// effects has the beginnings of commands with a known effect, in the spelling of plainWords.
var effects = []struct {
	effect   effect
	commands *regexp.Regexp
}{
	{reads, regexp.MustCompile(`^(status|help|hint|code|timeline|verify|member (status|help|hint|goals)|upkeepctl ` +
		`(get|watch|endpoint|version|help|inspect|diff|lease timetolive|snapshot (save|status)|auth status|` +
		`maintenance (status|plan|history)|(user|role) get|(alarm|lease|member|user|role) list)) | --help= `)},
	{passes, regexp.MustCompile(`^(wait|advance|upkeepctl lease keep-alive) `)},
	{writesKeys, regexp.MustCompile(`^(write|upkeepctl (put|del|txn|undo|import)) `)},
}

// activeTools are the tools of the shell that send requests, run other commands, or can remove a member's files.
var activeTools = []string{"curl", "sh", "bash", "sudo", "env", "timeout", "rm", "mv"}

// effectsOf returns the effect of each command in a typed line, apart from those that only read. The empty line stands
// for a change of keys in the console.
func effectsOf(line string) (all []effect) {
	if line == "" {
		return []effect{writesKeys}
	}
	commands, _, err := shell.Outline(line)
	if err != nil {
		return []effect{unknown}
	}
	for _, words := range commands {
		if e := effectOf(words); e != reads {
			all = append(all, e)
		}
	}
	return all
}

func effectOf(words []string) effect {
	if shell.ControlsJobs(words) {
		return reads
	}
	plain := new(attempt).plainWords(words)
	if len(plain) == 0 || slices.Contains(words, "--") { // a watch runs the command after "--"
		return unknown
	}
	if (slices.Contains(Programs, words[0]) && namesNoCommand(words[1:])) || (isBare(words) && namesNoCommand(words)) {
		return reads
	}
	for _, known := range effects {
		if known.commands.MatchString(strings.Join(plain, " ") + " ") {
			return known.effect
		}
	}
	if shell.Has(plain[0]) && !IsVerb(plain[0]) && !slices.Contains(activeTools, plain[0]) {
		return reads
	}
	return unknown
}
