package localcluster

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/upkeep-kv/upkeep/server/config"
)

// changes are the settings that commands have given a member.
type changes struct {
	flags []string
	dir   string // "" for the directory in the plan
}

// Reconfigure adds flags for a member, and gives it another data directory unless dir is "". Both take effect at its
// next start.
func (c *Cluster) Reconfigure(number int, dir string, flags []string) (undo func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.mu.changes[number]
	c.mu.changes[number] = changes{slices.Concat(before.flags, flags), cmp.Or(dir, before.dir)}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.mu.changes[number] = before
	}
}

func (c *Cluster) changesOf(number int) changes {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.changes[number]
}

func (c *Cluster) flagsFor(number int) []string {
	own := c.changesOf(number)
	flags := slices.Concat(c.config.FlagsFor[number], own.flags)
	if own.dir != "" {
		flags = append(flags, "--data-dir="+own.dir)
	}
	return flags
}

// forgetDirs returns all members to the directories in the plan. It is called when a new cluster is founded.
func (c *Cluster) forgetDirs() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for number, own := range c.mu.changes {
		c.mu.changes[number] = changes{flags: own.flags}
	}
}

// dirOf returns the data directory of a virtual member, for which the engine has proposed one.
func (c *Cluster) dirOf(number int, proposed string) string {
	c.mu.Lock()
	isNew := c.mu.home != filepath.Dir(proposed)
	c.mu.home = filepath.Dir(proposed)
	c.mu.Unlock()
	if isNew {
		c.forgetDirs()
	}
	return cmp.Or(c.changesOf(number).dir, proposed)
}

// fixedFlag matches the flags for the names, the addresses and the files that virtual members get from the engine.
var fixedFlag = regexp.MustCompile(`^--?(name|(data|wal)-dir|config-file|join|discovery[a-z-]*|[a-z-]+-urls|` +
	`initial-cluster|enable-distributed-tracing)(=|$)`)

func (c *Cluster) checkFixed(flags []string) error {
	for _, flag := range flags {
		if name := fixedFlag.FindStringSubmatch(flag); name != nil && c.config.Virtual {
			return fmt.Errorf("--%s cannot be changed in this cluster; leave it out", name[1])
		}
	}
	return nil
}

// CheckFurtherFlags returns an error if flags for Reconfigure are invalid, or would have no effect. It also returns the
// warnings that they cause.
func (c *Cluster) CheckFurtherFlags(flags []string) (warnings []string, err error) {
	if err := c.checkFixed(flags); err != nil {
		return nil, err
	}
	before, err := c.config.Parse(1, c.config.Environ)
	after, invalid := c.config.Parse(1, c.config.Environ, flags...)
	if err = cmp.Or(invalid, err); err != nil {
		return nil, err
	}
	for _, w := range after.Warnings {
		if !slices.ContainsFunc(before.Warnings, func(old config.Warning) bool { return old.String() == w.String() }) {
			warnings = append(warnings, w.String())
		}
	}
	return warnings, nil
}

// addFlags implements engine.Settings.AddFlags.
func (c *Cluster) addFlags(number int, flags []string) (cfg *config.Config, undo func(), err error) {
	plan := c.Plan()
	before, err := plan.Parse(number, c.config.Environ)
	plan.Flags = slices.Concat(plan.Flags, c.config.FlagsFor[number], c.changesOf(number).flags, flags)
	cfg, invalid := plan.Parse(number, c.config.Environ)
	if err := cmp.Or(c.checkFixed(flags), plan.CheckFlags(c.config.Environ), invalid, err); err != nil {
		return nil, nil, err
	}
	if cfg.Like != before.Like {
		return nil, nil, errors.New("--like applies to the whole cluster; pass it to upkeep local")
	}
	return cfg, c.Reconfigure(number, "", flags), nil
}
