package lab

import (
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
)

// harmless matches the beginnings of commands that change no key, in the spelling of plainWords.
var harmless = regexp.MustCompile(`^(wait|status|help|hint|code|` +
	`upkeepctl (get|watch|endpoint|version|lease (timetolive|keep-alive)|snapshot (save|status)|` +
	`(alarm|lease|member) list)) `)

// indirect contains the tools of the shell that send requests or run other commands.
var indirect = []string{"curl", "sh", "bash", "sudo", "env", "timeout"}

// mayWrite returns false if a typed line only reads or waits. The empty line stands for a change in the console.
func mayWrite(line string) bool {
	commands, _, err := shell.Outline(line)
	return line == "" || err != nil || slices.ContainsFunc(commands, func(words []string) bool {
		plain := new(attempt).plainWords(words)
		if len(plain) == 0 || slices.Contains(words, "--") { // a watch runs the command after "--"
			return true
		}
		isTool := shell.Has(plain[0]) && !slices.Contains(indirect, plain[0])
		return !isTool && !harmless.MatchString(strings.Join(plain, " ")+" ")
	})
}
