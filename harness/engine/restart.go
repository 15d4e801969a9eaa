package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// addedFlags describes the flags that one restart has given a member.
type addedFlags struct {
	member int
	config *config.Config // the result of all its flags
	undo   func()
}

func restart(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if command.Flags == "" {
		return stopAndStart(c, ctx, command)
	}
	if c.settings.AddFlags == nil || command.Dir == "" {
		return "", verbs.Impossible("restart: flags cannot be changed from here; use the prompt of `upkeep local`")
	}
	m, err := memberOf(c.fleet, command.Member)
	if err != nil {
		return "", err
	}
	cfg, undo, err := c.settings.AddFlags(m.Number, splitFlags(command.Flags))
	if err != nil {
		return "", verbs.Conflict("%s was not restarted: %v", m.Name, err)
	}
	c.backups.use(cfg.Upkeep.BackupTo)
	c.addedFlags = append(c.addedFlags, addedFlags{m.Number, cfg, undo})
	said, err := stopAndStart(c, ctx, command)
	if err != nil && m.MustRun() != nil {
		c.dropLastFlags()
		return "", verbs.Conflict("%v; its next start has the previous flags", err)
	}
	return said, err
}

func stopAndStart(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if m, err := memberOf(c.fleet, command.Member); err == nil && m.Runs() {
		if said, err := c.perform(ctx, verbs.Command{Verb: "stop", Member: m.Number}); err != nil {
			return said, err
		}
	}
	command.Verb = "start"
	return c.perform(ctx, command)
}

// splitFlags splits a text at its spaces, except for those in a value after "=".
func splitFlags(text string) (flags []string) {
	for word := range strings.FieldsSeq(text) {
		if last := len(flags) - 1; last >= 0 && strings.Contains(flags[last], "=") && !strings.HasPrefix(word, "-") {
			flags[last] += " " + word
		} else {
			flags = append(flags, word)
		}
	}
	return flags
}

// dropLastFlags undoes the flags of the latest restart that had any. The caller must have the turn.
func (c *Cluster) dropLastFlags() {
	last := len(c.addedFlags) - 1
	c.addedFlags[last].undo()
	c.addedFlags = c.addedFlags[:last]
}

// flagsOf returns the configuration for the next start of a process. The caller must have the turn.
func (c *Cluster) flagsOf(member int) *config.Config {
	for _, added := range slices.Backward(c.addedFlags) {
		if added.member == member {
			return added.config
		}
	}
	return c.flags.Load()
}
