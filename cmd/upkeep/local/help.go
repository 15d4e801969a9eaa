package local

import (
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// commonCommands are the commands that help explains. It only names the others, so that it fits on a screen.
var commonCommands = [][2]string{
	{"status", "show every member"},
	{"kill MEMBER", "end a member as in a crash; stop ends it gracefully"},
	{"start MEMBER", "start it again; its number alone does the same"},
	{"pause MEMBER", "suspend it, until resume"},
	{"cut MEMBER", "cut it off from the others, until join"},
	{"quit", "stop all members and exit, as Ctrl-C does"},
}

const (
	aboutMembers = "MEMBER is a number, leader or follower. Several are possible, as in kill 2 3.\n"
	quitHelp     = "Stop all members and exit, as Ctrl-C does."
	helpWidth    = 79
)

// help returns the output of the command "help", for the verbs for which supports returns true.
func help(supports func(verbs.Verb) bool) string {
	text := aboutMembers + "\n"
	for _, c := range commonCommands {
		text += fmt.Sprintf("  %-14s%s\n", c[0], c[1])
	}
	text += "\nAll commands; help kill explains one of them, and help all each of them:\n"
	line := " "
	for _, v := range verbs.Table {
		if !supports(v) {
			continue
		}
		if len(line)+1+len(v.Name) > helpWidth {
			text += line + "\n"
			line = " "
		}
		line += " " + v.Name
	}
	return text + line + "\n\nTo put and get keys, run upkeepctl or etcdctl in another terminal."
}

// helpOn returns the output of "help TOPIC".
func helpOn(topic string, supports func(verbs.Verb) bool) (string, error) {
	text := verbs.HelpText(func(v verbs.Verb) bool { return v.Name == topic })
	switch {
	case topic == "all":
		text = aboutMembers + verbs.HelpText(supports) + helptext.Item("quit", quitHelp)
	case topic == "quit" || topic == "exit":
		text = helptext.Item(topic, quitHelp)
	case topic == "help":
		text = help(supports)
	case text == "":
		return "", verbs.Unknown(topic)
	}
	return strings.TrimSuffix(text, "\n"), nil
}
