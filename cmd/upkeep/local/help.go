package local

import (
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// commonCommands are the commands that help explains. It only names the others, so that it fits on a screen.
var commonCommands = [][2]string{
	{"put KEY VALUE", "also get, del, watch and all other commands of upkeepctl"},
	{"write 20 k 1MB", "put 20 values of 1 MB to the key k"},
	{"status", "show every member"},
	{"kill MEMBER", "end a member as in a crash; stop ends it gracefully"},
	{"start MEMBER", "start it again; its number alone does the same"},
	{"pause MEMBER", "suspend it, until resume"},
	{"cut MEMBER", "cut it off from the others, until join"},
	{"logs", "show all logs of the members, or hide them again"},
	{"help connect", "show how to use the cluster from another terminal"},
	{"quit", "stop all members and exit, as Ctrl-C does if no command runs"},
}

const (
	aboutMembers = "MEMBER is a number, leader or follower. Several are possible, as in kill 2 3.\n"
	helpWidth    = 79

	quitHelp  = "Stop all members and exit, as Ctrl-C does if no command runs."
	logsHelp  = "Show all logs of the members, or only their errors. Without an argument, switch between the two."
	writeHelp = "Put values of a size to a key, as in write 20 k 500KB. A # in the key becomes the number of the put."
	ctlHelp   = "Run upkeepctl, also for words that the cluster has, too, such as defrag. " +
		"Such a line can have quotes, pipes, loops, and $rev for the current revision."
)

// promptItems explains the commands that are not in the table of package verbs.
var promptItems = map[string]string{
	"write": helptext.Item("write COUNT KEY [SIZE]", writeHelp), "logs": helptext.Item("logs [on|off]", logsHelp),
	"etcdctl": helptext.Item("etcdctl ARGUMENTS", ctlHelp), "upkeepctl": helptext.Item("upkeepctl ARGUMENTS", ctlHelp),
	"quit": helptext.Item("quit", quitHelp), "exit": helptext.Item("exit", quitHelp),
}

// help returns the output of the command "help", for the verbs for which supports returns true.
func help(supports func(verbs.Verb) bool) string {
	text := aboutMembers + "\n"
	for _, c := range commonCommands {
		text += fmt.Sprintf("  %-16s%s\n", c[0], c[1])
	}
	text += "\nAll commands for the cluster; help kill explains one, and help all each:\n"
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
	return text + line
}

// helpOn returns the output of "help TOPIC".
func helpOn(topic string, supports func(verbs.Verb) bool) (string, error) {
	text := verbs.HelpText(func(v verbs.Verb) bool { return v.Name == topic })
	switch {
	case topic == "all":
		text = aboutMembers + verbs.HelpText(supports)
		for _, name := range []string{"write", "etcdctl", "logs", "quit"} {
			text += promptItems[name]
		}
	case promptItems[topic] != "":
		text = promptItems[topic]
	case topic == "help":
		text = help(supports)
	case text == "":
		return "", verbs.Unknown(topic)
	}
	return strings.TrimSuffix(text, "\n"), nil
}
