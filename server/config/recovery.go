package config

import "fmt"

// The two names of the option for Config.BumpRevision.
const bumpName, oldBumpName = "recovery-bump-revision", "found-from-bump-revision"

// checkBumpNames returns an error if the two names have different values. Otherwise, the last one would win, and so a
// config file would override a flag.
func (p *parser) checkBumpNames() error {
	current, old := p.option(bumpName), p.option(oldBumpName)
	if current.given && old.given && !(current.equals(current.lastText) && old.equals(old.lastText)) {
		return fmt.Errorf("%s is %s (%s), but its other name %s is %s (%s): remove one of them",
			bumpName, current.lastText, current.source, oldBumpName, old.lastText, old.source)
	}
	return nil
}

// isSetByOtherName reports whether an option has its value only from its other name.
func (p *parser) isSetByOtherName(o *option) bool {
	other := map[string]string{bumpName: oldBumpName, oldBumpName: bumpName}[o.name]
	return other != "" && !o.given && p.option(other).given
}

// RecoveryBump returns the bump for a recovery that etcd would make without one, or that only Upkeep has; see
// revision.After.
func (c *Config) RecoveryBump() uint64 {
	if c.Like == LikeEtcd {
		return 0
	}
	return c.BumpRevision
}
