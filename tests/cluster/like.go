package cluster

import (
	"os"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
)

// LikeEtcd makes the members behave like etcd where etcd is harder on its clients: for example, a defragmentation blocks its member, and a put
// can be stored although it fails with NOSPACE. Use it to test a service that runs on etcd in production. docs/compatibility.md lists the
// behaviors. With UPKEEP_LIKE=etcd in the environment, every cluster has this option.
func LikeEtcd() Option { return like(config.LikeEtcd) }

func like(what string) Option { return Configure(func(c *config.Config) { c.Like = what }) }

func likeFromEnvironment() Option { return like(os.Getenv("UPKEEP_LIKE")) }

// writer returns the client for the writes of this package. With LikeEtcd, it first waits until a lost leader is
// replaced, because the write would be lost, too.
func (c *Cluster) writer() *clientv3.Client {
	c.t.Helper()
	if c.likeEtcd {
		c.waitConnected("a leader", func(m *Member) bool {
			s := m.Server()
			return s == nil || slices.Contains(c.connected(), c.byID(s.Leader()))
		})
	}
	return c.Client()
}

// DefragFor begins a defragmentation that blocks this member for the time d, and returns while the member is still blocked. The cluster
// must have the option LikeEtcd.
func (m *Member) DefragFor(d time.Duration) {
	m.cluster.t.Helper()
	m.mustRun("DefragFor")
	if m.config().Like == "" {
		m.cluster.t.Fatal("cluster: DefragFor needs the option LikeEtcd, because a defragmentation of Upkeep does not block")
	}
	m.defragment(d)
}

// skipOnEtcd skips a test that is meant to run on etcd. If it passed, it would seem to have done so.
func skipOnEtcd(t testing.TB) {
	t.Helper()
	if os.Getenv("UPKEEP_ETCD") != "" {
		t.Skip("cluster: UPKEEP_ETCD is set, but only Upkeep can run inside a test; package upkeeptest can run etcd")
	}
}
