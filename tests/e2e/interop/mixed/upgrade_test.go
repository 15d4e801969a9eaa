package mixed

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/releases"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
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

// programs has the paths of the programs of one version.
type programs struct{ name, upkeep, upkeepctl string }

// oldAndCurrent builds the programs of the newest release, and those of this source.
func oldAndCurrent(t *testing.T) (old, current programs) {
	upkeep, upkeepctl := releases.Newest(t).Build(t)
	return programs{"the release", upkeep, upkeepctl},
		programs{"this source", proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")}
}
