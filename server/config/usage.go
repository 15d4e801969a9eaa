package config

import (
	"fmt"
	"io"

	"github.com/upkeep-kv/upkeep/internal/helptext"
)

const usageHead = `Usage:

  upkeep [flags]
    Run a member. Without flags, it forms a cluster of one on ports 2379 and
    2380, with its data in default.etcd.

  upkeep local [flags] [-- flags of every member]
    Run a whole cluster on this machine, see upkeep local --help.

  upkeep learn [lab]
    Learn how the store works inside, in labs that run a cluster of their own.

  upkeep config [flags]
    Print the effective settings for these flags, the environment or the config
    file, with the source of each. The output is a valid config file. This also
    checks the files that the settings name, and starts no member.

  upkeep version
    Print the version, as upkeep --version does.

  upkeep --config-file FILE
    Read the settings from a YAML or JSON file. It replaces the flags and
    variables of etcd. Those marked (own) override it.

  upkeep completion bash|zsh|fish|powershell
    Print a script that completes commands and flags in this shell.

Every flag except --like has a variable: --data-dir is ETCD_DATA_DIR.
Flags marked (own) do not exist in etcd. Their variables begin with UPKEEP_.
`

// commands returns the words that a command line can start with.
func commands() []string {
	return []string{"local", "learn", "config", "completion", "help", "version"}
}

// WriteUsageHead writes the usage text without the flags.
func WriteUsageHead(w io.Writer) { fmt.Fprint(w, usageHead) }

// listedOptions returns the options of the usage text. Those of maintenance come first, because users of etcd already
// know the others.
func listedOptions() []*option {
	var maintenance, others []*option
	for _, o := range newParser().options {
		switch {
		case o.hidden:
		case o.section == upkeepSection:
			maintenance = append(maintenance, o)
		default:
			others = append(others, o)
		}
	}
	return append(maintenance, others...)
}

// WriteUsage writes the usage text with every flag.
func WriteUsage(w io.Writer) {
	WriteUsageHead(w)
	var in section
	for _, o := range listedOptions() {
		if o.section != in {
			in = o.section
			fmt.Fprintf(w, "\n%s:\n", in)
		}
		mark := ""
		if o.upkeepOnly {
			mark = " (own)"
		}
		fmt.Fprint(w, helptext.Item(fmt.Sprintf("--%s '%s'%s", o.name, o.preset, mark), o.usage))
	}
}

// Flag describes a flag for documents that list all flags.
type Flag struct {
	Name, Usage string
	Section     string // the heading in the usage text
	Preset      string // the default
	Environment string // the environment variable
	Boolean     bool   // the flag may be given without a value
}

// Flags returns the flags in the order of the usage text.
func Flags() []Flag {
	var flags []Flag
	for _, o := range listedOptions() {
		flags = append(flags, Flag{o.name, o.usage, string(o.section), o.preset, o.env(), o.boolean})
	}
	return flags
}
