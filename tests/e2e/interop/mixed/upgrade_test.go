package mixed

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/releases"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestUpgradeAndBack replaces the members of the newest release with those of this source, one by one, while clients
// write. Then it goes back in the same way. After each change, the member leads, is defragmented, and takes a backup.
func TestUpgradeAndBack(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	old, current := oldAndCurrent(t)
	repository := filepath.Join(t.TempDir(), "backups")
	c := proc.Start(t, old.upkeep, 3, "--upkeep-backup-to="+repository, "--upkeep-settle=0s")
	w := startWriter(t, c)
	w.check("at first")
	for _, to := range []programs{current, old} {
		for _, m := range c.Members {
			change(m, to.upkeep)
			w.check(m.Name + " runs " + to.name)
			proc.Run(t, exec.Command(to.upkeepctl, "--endpoints", m.ClientURL, "backup", "run", "--member", m.Name))
			proc.Run(t, exec.Command(to.upkeepctl, "--endpoints", m.ClientURL, "defrag"))
			c.MoveLeader(c.Client(), m)
			shareEntries(t, c)
			w.check(m.Name + " leads with " + to.name)
		}
		proc.Run(t, exec.Command(to.upkeepctl, "backup", "verify", "--all", "--repository", repository))
	}
}

// TestUpgradeThatSkipsReleases starts with a release that is older than the previous one. The first upgraded member
// refuses to run, and returns to its release. Then two members are upgraded together, and the third one follows.
func TestUpgradeThatSkipsReleases(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	old, _ := releases.Named(t, "0.5.0").Build(t)
	current := proc.Build(t, "upkeep")
	c := proc.Start(t, old, 3)
	first, straggler := c.Members[0], c.Members[2]
	put := func(m *proc.Member, key string) {
		t.Helper()
		wait.Until(t, "a put through "+m.Name, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := m.Client().Put(ctx, key, "1")
			return err == nil
		})
	}
	put(first, "step/before")

	first.Stop()
	first.Replace(current, first.DataDir)
	first.Launch()
	if code := first.WaitExit(); code != 1 || !strings.Contains(first.Output(), "stop all members and upgrade them") {
		t.Fatalf("%s has ended with %d:\n%s", first.Name, code, first.Output())
	}
	put(straggler, "step/refused")
	first.Replace(old, first.DataDir)
	first.Restart()

	upgraded := c.Without(straggler)
	upgraded.Stop()
	for _, m := range upgraded.Members {
		m.Replace(current, m.DataDir)
	}
	upgraded.Restart()
	first.WaitOutput("a peer runs an outdated release")
	put(first, "step/upgraded")
	change(straggler, current)
	if got, err := straggler.Client().Get(t.Context(), "step/", clientv3.WithPrefix()); err != nil || got.Count != 3 {
		t.Errorf("%s has %v, %v, want three keys", straggler.Name, got, err)
	}
}

// programs has the paths of the programs of one version.
type programs struct{ name, upkeep, upkeepctl string }

// oldAndCurrent builds the programs of the newest release, and those of this source.
func oldAndCurrent(t *testing.T) (old, current programs) {
	upkeep, upkeepctl := releases.Newest(t).Build(t)
	return programs{"the release", upkeep, upkeepctl},
		programs{"this source", proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")}
}
