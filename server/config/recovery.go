package config

// RecoveryBump returns the bump for a recovery that etcd would make without one, or that only Upkeep has; see
// revision.After.
func (c *Config) RecoveryBump() uint64 {
	if c.Like == LikeEtcd {
		return 0
	}
	return c.BumpRevision
}
