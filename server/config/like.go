package config

import (
	"fmt"
	"time"
)

const (
	// LikeEtcd is the value of Config.Like with which a member reproduces the behavior of etcd, for tests of clients.
	LikeEtcd = "etcd"
	// LikeCatchUpDelay is how long a member with LikeEtcd lets a new watcher wait for events from the past.
	LikeCatchUpDelay = 100 * time.Millisecond
	// DefragTimeKey is a key in the gRPC metadata of a Defragment call. Its value, such as "30s", is the time for which the defragmentation
	// blocks a member with LikeEtcd. The call returns without waiting for this time. Other members ignore the key.
	DefragTimeKey = "upkeep-defrag-time"
)

func likeOption(c *Config) *option {
	o := word("like", unsafeSection, "", "Only for tests of clients: 'etcd' reproduces the weaknesses of etcd, such as defragmentations that block the member. It turns off --upkeep-defrag, --auto-recover-nospace and --upkeep-check-interval.", &c.Like)
	o.upkeepOnly, o.noEnv = true, true // UPKEEP_LIKE is for upkeep local, and must not change a server that is started from the same shell
	return o
}

func (c *Config) checkLike() error {
	if c.Like != "" && c.Like != LikeEtcd {
		return fmt.Errorf("unknown --like %q, supported value %s", c.Like, LikeEtcd)
	}
	return nil
}
