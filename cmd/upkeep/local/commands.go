package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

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

// promptOnly executes the commands that exist only at the prompt: help, quit and the empty line. For all other
// commands, it does nothing and returns false for done.
func promptOnly(line string, supports func(verbs.Verb) bool, say func(string, ...any)) (done, quit bool) {
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "":
		return true, false
	case "help", "?":
		say("%s", help(supports))
		return true, false
	case "quit", "exit":
		return true, true
	}
	return false, false
}

// command executes a command line, and reports whether the user wants to quit.
func (c *cluster) command(ctx context.Context, line string) (quit bool) {
	if done, quit := promptOnly(line, processes{}.Supports, c.say); done {
		return quit
	}
	commands, err := parse(line, processes{c})
	switch {
	case err != nil:
		c.report("", err)
	case commands[0].Verb == "status":
		members := c.list()
		c.tasks.Go(func() { c.say("%s", statusTable(members, c.ask(ctx, members))) })
	case commands[0].Verb == "add", slices.ContainsFunc(commands, verbs.Command.NamesRole):
		c.tasks.Go(func() { c.report(processes{c}.begin(ctx, commands)) }) // the members may be slow to answer
	default:
		c.report(c.control(commands))
	}
	return false
}

// parse parses a command line. It returns an error if the cluster does not support the command.
func parse(line string, c verbs.Cluster) ([]verbs.Command, error) {
	commands, err := verbs.ParseLines(line)
	if err == nil {
		err = verbs.Supported(c, commands[0])
	}
	return commands, err
}

// report prints the output and the error of a command.
func (c *cluster) report(said string, err error) {
	if said != "" {
		c.say("%s", said)
	}
	if err != nil {
		c.say("%v", err)
	}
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

// control executes commands that have a member as their only argument, or no argument, and returns their output. It
// does nothing if one of the members does not exist.
func (c *cluster) control(commands []verbs.Command) (said string, err error) {
	for _, command := range commands {
		if command.Member > len(c.members) {
			return "", c.noMember(command.Member)
		}
	}
	var texts []string
	var failures []error
	for _, command := range commands {
		text, err := "", error(nil)
		if command.Verb == "heal" {
			text = c.heal()
		} else {
			text, err = c.apply(command.Verb, c.members[command.Member-1])
		}
		if text != "" {
			texts = append(texts, text)
		}
		failures = append(failures, err)
	}
	return strings.Join(texts, "\n"), errors.Join(failures...)
}

func (c *cluster) noMember(number int) error {
	return &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no member %d; the members are 1 to %d", number, len(c.members))}
}

// apply executes verb for one member.
func (c *cluster) apply(verb string, m *member) (said string, err error) {
	switch verb {
	case "restart":
		if m.state != exited {
			said, err = c.signal(m, "stop")
			m.restartOnExit = err == nil
			return said, err
		}
		fallthrough
	case "start":
		if m.state != exited {
			return "", verbs.Conflict("%s is already running (%s)", m.name, m.state)
		}
		c.start(m)
		return "starting " + m.name, nil
	case "cut", "join":
		return c.setCut(m, verb == "cut")
	}
	return c.signal(m, verb)
}

// signal executes the commands kill, stop, pause and resume.
func (c *cluster) signal(m *member, verb string) (said string, err error) {
	if m.state == exited {
		return "", verbs.Conflict("%s is not running", m.name)
	}
	switch verb {
	case "kill":
		m.state, m.restartOnExit = stopping, false
		return "", named(m, m.process.kill())
	case "stop":
		m.state, m.restartOnExit = stopping, false
		return "", named(m, m.process.terminate())
	case "pause":
		if m.state == paused || m.state == stopping {
			return "", verbs.Conflict("%s is already %s", m.name, m.state)
		}
		m.beforePause, m.state = m.state, paused
		return fmt.Sprintf("%s is paused. Type resume %d to let it continue.", m.name, m.number), named(m, m.process.pause())
	default:
		if m.state != paused {
			return "", verbs.Conflict("%s is not paused", m.name)
		}
		m.state = m.beforePause
		return m.name + " continues", named(m, m.process.resume())
	}
}

// named prefixes an error with the member's name.
func named(m *member, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	return nil
}

// setCut cuts a member off from all others, or reconnects it.
func (c *cluster) setCut(m *member, cut bool) (said string, err error) {
	if m.cut == cut {
		return "", verbs.Conflict("%s is already %s", m.name, map[bool]string{true: "cut off", false: "connected to the others"}[cut])
	}
	m.cut = cut
	c.isolate()
	if cut {
		return fmt.Sprintf("%s is cut off from the others. Type join %d to reconnect it.", m.name, m.number), nil
	}
	return m.name + " is connected to the others again", nil
}

// heal reconnects all members.
func (c *cluster) heal() (said string) {
	for _, m := range c.members {
		m.cut = false
	}
	c.isolate()
	return "all members are connected"
}

// isolate tells the network which members are cut off.
func (c *cluster) isolate() {
	var isolated []string
	for _, other := range c.members {
		if other.cut {
			isolated = append(isolated, other.name)
		}
	}
	c.network.Isolate(isolated...)
}
