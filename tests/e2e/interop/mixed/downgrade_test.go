package mixed

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestDowngradeToOlderEtcd changes an Upkeep cluster back to an older etcd, in the same way as an etcd cluster: the
// downgrade is enabled, and then the members are replaced. Each downgrade covers one minor version.
func TestDowngradeToOlderEtcd(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	for program, to := range map[string]struct {
		steps []string
		next  string // version to which the next downgrade must be possible
	}{
		"etcd-3.6": {[]string{"enable 3.6"}, "3.5"},
		"etcd-3.5": {[]string{"enable 3.6", "cancel", "enable 3.5"}, "3.4"},
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			upkeep, older, etcdctl := proc.Build(t, "upkeep"), proc.Peer(t, program), proc.Peer(t, "etcdctl")
			c := proc.Start(t, upkeep, 3, "--strict-reconfig-check=false")
			w := startWriter(t, c)
			maintenance := maintainer(t)
			// The second downgrade needs the cluster version that the first one has reached. When the first one is
			// cancelled, the leader would raise the version again, but a plain log prevents this.
			if len(to.steps) > 1 {
				maintenance(c.Members[0], "plain-log on")
			}
			for _, step := range to.steps {
				args := append([]string{"--endpoints", c.Members[0].ClientURL, "downgrade"}, strings.Fields(step)...)
				proc.Run(t, exec.Command(etcdctl, args...))
				if version, ok := strings.CutPrefix(step, "enable "); ok {
					wait.Until(t, "version "+version, func() bool {
						at, err := clusterVersion(t.Context(), c.Members[1])
						return err == nil && at == version+".0"
					})
				}
			}
			maintenance(c.Members[2], "plain-log on", "etcd can be started on the directory of any member")
			maintenance(c.Members[2], "status", "a downgrade is enabled")
			for _, m := range c.Members {
				change(m, older)
				w.check(m.Name + " is etcd's")
			}
			wait.Until(t, "the end of the downgrade", func() bool {
				_, err := c.Client().Downgrade(context.Background(), clientv3.DowngradeValidate, to.next)
				return err == nil
			})
		})
	}
}
