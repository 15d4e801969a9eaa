package local

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// help returns the output of the command "help". It lists the verbs for which the function supports returns true.
func help(supports func(verbs.Verb) bool) string {
	return "Commands. MEMBER is a number; several are possible, as in kill 2 3. A number\nalone starts that member. The words leader and follower also name a member.\n" +
		verbs.HelpText(supports) + "  quit\n    Stop all members and exit, as Ctrl-C does."
}

// words returns all commands, for completion.
func words(supports func(verbs.Verb) bool) []string {
	out := []string{"help", "quit", "exit"}
	for _, v := range verbs.Table {
		if supports(v) {
			out = append(out, v.Name)
		}
	}
	return out
}

// prompt executes typed commands, one after the other.
type prompt struct {
	cluster verbs.Cluster
	members control.Cluster
	say     func(format string, args ...any)
	show    func(command verbs.Command, said string)
}

// play executes lines until quit is entered or ctx ends, and then returns true. It returns false at the end of the input.
func (p prompt) play(ctx context.Context, lines <-chan string) (quit bool) {
	for {
		select {
		case <-ctx.Done():
			return true
		case line, open := <-lines:
			if !open {
				return false
			}
			switch strings.ToLower(strings.TrimSpace(line)) {
			case "":
			case "help", "?":
				p.say("%s", help(p.cluster.Supports))
			case "quit", "exit":
				return true
			default:
				if _, err := execute(ctx, line, p.cluster, p.members, p.show); err != nil && ctx.Err() == nil {
					p.say("%v", err)
				}
			}
		}
	}
}

// execute executes the commands of a line, calls show with each answer, and returns all answers. It does nothing if the line names a member
// that does not exist.
func execute(ctx context.Context, line string, c verbs.Cluster, list control.Cluster, show func(verbs.Command, string)) (string, error) {
	commands, err := verbs.ParseLines(line)
	if err == nil {
		err = verbs.Supported(c, commands[0])
	}
	if err != nil {
		return "", err
	}
	if len(commands) > 1 {
		members, err := list.Members(ctx)
		if err != nil {
			return "", err
		}
		at := slices.IndexFunc(commands, func(command verbs.Command) bool {
			return !command.NamesRole() && !slices.ContainsFunc(members, func(m control.Member) bool { return m.Number == command.Member })
		})
		if at >= 0 {
			commands = commands[at : at+1] // fails, and names the members
		}
	}
	var texts []string
	var failures []error
	for _, command := range commands {
		command.Typed = true
		if said, err := c.Do(ctx, command); err != nil {
			failures = append(failures, err)
		} else {
			show(command, said)
			texts = append(texts, said)
		}
	}
	return strings.Join(texts, "\n"), errors.Join(failures...)
}

// completer returns a function that is called for each key press. At a Tab, it completes the first word as far as the
// completion is unambiguous.
func completer(words []string) func(line string, pos int, key rune) (newLine string, newPos int, ok bool) {
	return func(line string, pos int, key rune) (string, int, bool) {
		typed := strings.ToLower(line[:pos])
		if key != '\t' || typed == "" {
			return "", 0, false
		}
		common, found := "", 0
		for _, word := range words {
			if !strings.HasPrefix(word, typed) {
				continue
			}
			if found++; found == 1 {
				common = word + " "
			}
			for !strings.HasPrefix(word+" ", common) {
				common = common[:len(common)-1]
			}
		}
		if found == 0 {
			return "", 0, false
		}
		return common + strings.TrimLeft(line[pos:], " "), len(common), true
	}
}
