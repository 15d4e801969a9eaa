package local

import (
	"os"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

func needsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act for another user")
	}
}

func TestControlNeedsItsSecret(t *testing.T) {
	d := newDeveloper(t)
	proc.Needs(t, "curl")
	const curl, refused = `curl -s --noproxy "*" `, "not the control URL"
	d.run("upkeep local exec --virtual --members 1 -- sh -c '"+curl+"${UPKEEP_CONTROL%/*}/status'", refused)
	d.run("upkeep local exec --virtual --members 1 -- sh -c 'upkeepctl snapshot save s.db; "+
		curl+"-X POST ${UPKEEP_CONTROL%/*}/restore?name=s.db'", refused)

	ask := curl + run(t, "--virtual", "--members=1").Control + "/status"
	d.run(ask, "m1")
	needsRoot(t)
	d.run("setpriv --reuid=65534 "+ask, refused)
}

func TestRootLeavesFilesToTheOwner(t *testing.T) {
	needsRoot(t)
	newDeveloper(t).run(`upkeep local start --members 1 --base-port $port; upkeep local stop; chown -R 65534 upkeep-local
		upkeep local start --members 2 --tls; upkeep local add; upkeep local stop
		echo "of root: $(find upkeep-local -user 0)."`, `of root: \.`)
}

func TestLimitedAddressSpace(t *testing.T) {
	newDeveloper(t).run(`ulimit -v $((20 << 20)); upkeep local exec --virtual -- sh -ec '
		upkeepctl put k v; upkeep local snapshot; upkeep local restore; upkeepctl defrag; upkeepctl get k'`, "k\nv")
}

func TestSubdirectoryIgnoresTheClusterOfAnotherUser(t *testing.T) {
	needsRoot(t)
	d := newDeveloper(t)
	d.run("upkeep local start --members 1 --base-port $port; mkdir src; chown 65534 upkeep-local")
	d.exits(1, "cd src; upkeep local env", "no cluster is running")
}
