package local

import (
	"fmt"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// commonCommands are the commands that help explains. It only names the others, so that it fits on a screen.
var commonCommands = [][2]string{
	{"put KEY VALUE", "also get, del, diff, undo and the rest of upkeepctl"},
	{"watch KEY &", "print its changes while you type, until kill %1"},
	{"write 20 k 1MiB", "put 20 values of 1 MiB to the key k"},
	{"kill MEMBER", "end a member as in a crash; its number starts it again"},
	{"pause MEMBER", "suspend it, until resume; cut partitions it, until join"},
	{"logs", "show all logs of the members, or hide them again"},
	{"help connect", "show how to use the cluster from another terminal"},
	{"quit", "exit like Ctrl-D; only a cluster in the background remains"},
}

// purposes groups the commands of package verbs.
var purposes = [][2]string{
	{"inspect", "status timeline"},
	{"maintenance", "compact defrag alarm disarm snapshot restore reset"},
	{"members", "start stop restart kill pause resume wipe"},
	{"membership", "add promote remove lead"},
	{"time", "advance clock hold release step set-clock"},
	{"network", "cut join heal slow-link narrow-link"},
	{"raft messages", "lose-messages message-delay delay drop"},
	{"disks", "fill-disk empty-disk slow-disk damage"},
	{"test clients", "client crash isolate disconnect fail expect check"},
}

const (
	aboutMembers = "MEMBER is a number, leader or follower. Several are possible, as in kill 2 3.\n"

	quitHelp  = "Exit, as Ctrl-D does. This stops all members, unless they run in the background."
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
	"wait": helptext.Item("wait [DURATION]", "Let time pass. Without a duration, wait for the background jobs."),
}

// help returns the output of the command "help", for the verbs for which supports returns true.
func help(supports func(verbs.Verb) bool) string {
	text := aboutMembers + "\n"
	for _, c := range commonCommands {
		text += fmt.Sprintf("  %-17s%s\n", c[0], c[1])
	}
	text += "\nAll commands for the cluster; help kill explains one, and help all each:\n"
	available := words(supports)
	isMissing := func(name string) bool { return !slices.Contains(available, name) }
	for _, purpose := range purposes {
		if names := slices.DeleteFunc(strings.Fields(purpose[1]), isMissing); len(names) > 0 {
			text += fmt.Sprintf("  %-17s%s\n", purpose[0]+":", strings.Join(names, " "))
		}
	}
	return text + "Tab completes a word, Up recalls a line, and Ctrl-C ends a command."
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
	case topic == "snapshot":
		text += helptext.Item("snapshot FILE", "Save it in a file. A path, or a name that ends in .db, means a file.") +
			helptext.Item("snapshot list", "List the snapshots that have a name.")
	case topic == "restore":
		text += helptext.Item("restore FILE [BUMP]", "Do the same with a file, such as one from snapshot FILE.")
	case slices.Contains(scriptWords, topic):
		text = helptext.Item(topic, "As in a shell, with the most common options.")
	case topic == "help":
		text = help(supports)
	case text == "":
		return "", verbs.Unknown(topic)
	}
	return strings.TrimSuffix(text, "\n"), nil
}
