package identity

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A voter is lost, and somebody else gets its address. The voter must still count as lost.
func TestAddressOfLostVoterIsReused(t *testing.T) {
	for name, inherit := range map[string]func(t *testing.T, c *cluster.Cluster, standby *cluster.Member, host string){
		"by the standby": func(_ *testing.T, _ *cluster.Cluster, standby *cluster.Member, host string) {
			standby.Stop()
			standby.Host = host
			standby.Run()
		},
		"by another cluster": func(t *testing.T, c *cluster.Cluster, _ *cluster.Member, host string) {
			heir := outsider(t, c, "127.0.9.1", "127.0.9.1")
			heir.Run()
			heir.AwaitReady()
			heir.Stop()
			heir.Host = host
			run(t, heir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				standby, lost := c.JoinMember(), c.Follower()
				replaceSoon(t, c)
				id := lost.Server().ID()
				lost.Kill()
				c.Forget(lost)
				inherit(t, c, standby, lost.Host)
				c.WaitFor(5*time.Minute, "the lost voter to be replaced", func() bool {
					members := c.Leader().Server().Members()
					return len(members) == 3 && members[0].ID != id && members[1].ID != id && members[2].ID != id && standby.IsVoter()
				})
			})
		})
	}
}

// New machines found their own cluster, although the members of another one keep calling one of them.
func TestNewClusterAtAddressOfLostVoter(t *testing.T) {
	for name, secret := range map[string]string{"without a secret": "", "with a secret": strings.Repeat("s", 32)} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				c.Put("k", "v")
				lost := c.Follower()
				lost.Kill()
				hosts := []string{lost.Host, "127.0.9.1"}
				machines := []*cluster.Member{outsider(t, c, hosts[0], hosts...), outsider(t, c, hosts[1], hosts...)}
				if secret != "" {
					file := filepath.Join(t.TempDir(), "secret")
					succeed(t, os.WriteFile(file, []byte(secret), 0o600))
					for _, m := range machines {
						m.Reconfigure(func(cfg *config.Config) { cfg.JoinTokenFile = file })
					}
				}
				run(t, machines...)
				for _, m := range machines {
					if m.AwaitReady(); has(t, m, "k") {
						t.Errorf("%s has joined the old cluster", m.Name)
					}
				}
			})
		})
	}
}

// A cluster that was started without --join admits a machine only once its policy wants a number of voters.
func TestJoiningNeedsConsent(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m := outsider(t, c, "127.0.9.1", c.Member(0).Host)
		run(t, m)
		time.Sleep(20 * time.Second)
		if n := len(c.Leader().Server().Members()); n != 3 {
			t.Fatalf("the cluster has %d members", n)
		}
		replaceSoon(t, c)
		m.AwaitReady()
	})
}
