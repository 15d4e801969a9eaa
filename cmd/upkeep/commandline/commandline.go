// Package commandline describes all commands and flags of upkeep. The descriptions are used for completion and for the
// manual:
//
//	upkeep completion bash      prints a script that completes commands and flags
//	man upkeep                  see packaging/manual
//
// The package takes the flags from the packages that define and parse them.
package commandline

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/local"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Annotations of a flag.
const (
	Section     = "section"     // the heading under which the flag is listed
	Environment = "environment" // the environment variable that sets the same value
)

// Root returns upkeep with its commands.
func Root() *cobra.Command {
	root := command("upkeep [flags]", "replicated key-value store with etcd's API that does its own maintenance", `Runs one member, which serves clients on port 2379 and other members on port 2380.

Without flags, it runs a cluster of one with its data in default.etcd. Flags, environment variables and the config file are those of etcd.`)
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetHelpCommand(&cobra.Command{Hidden: true})
	root.Flags().SortFlags = false // keep the order of the sections
	for _, f := range config.Flags() {
		root.Flags().AddFlag(memberFlag(f))
	}
	settings := command("config [flags]", "Show the effective settings of a member",
		"Shows the settings that result from the flags, the environment or the config file, and the source of each value. The output is a valid config file. No member is started.")
	settings.Flags().AddFlagSet(root.Flags())
	cluster := command("local [command] [flags] [-- flags of every member]", "Run a whole cluster on this machine",
		"Runs a whole cluster on this machine until you quit, with one process per member. "+
			"The next run continues with the same data and flags. "+
			"The start command runs it in the background, where status, logs, env, stop and commands such as "+
			"kill reach it. exec runs the command after -- with a new cluster. "+
			"With --virtual, the members run in one process and in virtual time, for tests.")
	cluster.ValidArgs = local.Words()
	localFlags, _ := local.Flags()
	cluster.Flags().AddGoFlagSet(localFlags)
	lessons := command("learn [flags] [lab]", "Lessons on how the store works inside",
		"Plays a lab, given by its number, such as 2.1, or its file, on a small temporary cluster. "+
			"Without an argument, lists the labs. With the word rescue, lists or starts missions, in which you "+
			"repair a sick cluster.")
	learnFlags, _ := learn.Flags()
	lessons.Flags().AddGoFlagSet(learnFlags)
	lessons.ValidArgs = learn.Words()
	root.AddCommand(cluster, lessons, settings, completion())
	return root
}

// command returns a command that serves only as a description. It has a Run function because Cobra treats a command
// without one as a help topic.
func command(use, short, long string) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Long: long, Run: func(*cobra.Command, []string) {}, DisableFlagsInUseLine: true}
}

func memberFlag(f config.Flag) *pflag.Flag {
	out := &pflag.Flag{
		Name: f.Name, Usage: f.Usage, DefValue: f.Preset, Value: &text{f.Preset},
		Annotations: map[string][]string{Section: {f.Section}, Environment: {f.Environment}},
	}
	if f.Boolean {
		out.NoOptDefVal = "true"
	}
	return out
}

// text holds the default value of a flag. This package only displays it.
type text struct{ value string }

func (t *text) String() string         { return t.value }
func (t *text) Set(value string) error { t.value = value; return nil }
func (t *text) Type() string           { return "" }
