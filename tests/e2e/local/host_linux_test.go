package local

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// private runs a command in a network of its own. All processes end with its namespaces.
const private = "exec unshare -rnpf --mount-proc --kill-child "

func (d *developer) needsNamespaces() {
	proc.Needs(d.t, "unshare", "ip", "ss")
	if out, err := d.command(private + "true").CombinedOutput(); err != nil {
		d.t.Skipf("namespaces are not available: %s", out)
	}
}

// TestDefaultPortOfAnotherProject checks where upkeepctl goes from a project whose cluster has another port.
func TestDefaultPortOfAnotherProject(t *testing.T) {
	d := newDeveloper(t)
	d.needsNamespaces()
	d.run(private+`bash -ec '
		ip link set lo up; mkdir -p one two/repository/.git
		(cd one; upkeep local start --members 1; upkeepctl put k of-one)
		cd two; upkeep local start --members 1 --base-port 3379
		echo deleted=$(upkeepctl del k)
		echo outside=$(cd repository; upkeepctl get k --print-value-only)
		upkeep local stop; upkeepctl del k 2>&1 || echo refused=$?
		(cd ../one; echo kept=$(upkeepctl get k --print-value-only); upkeep local stop)
		upkeep --data-dir ../single --log-level error &
		echo single=$(upkeepctl put k v)'`,
		"deleted=0", "outside=of-one", "belongs to the cluster in .*/one/upkeep-local", "refused=1", "kept=of-one",
		"single=OK")
}

// TestHost checks which ports --host opens.
func TestHost(t *testing.T) {
	d := newDeveloper(t)
	d.needsNamespaces()
	out := d.run(private+`bash -ec '
		ip link set lo up; ip address add 10.0.0.1 dev lo
		open() { echo open: $(ss -Hltn | grep -v 127.0.0.1: | grep -oE ":[0-9]+"); }
		upkeep local start --virtual --members 1 --host 0.0.0.0; open
		upkeepctl --endpoints 10.0.0.1:2379 put k v; upkeep local env; upkeep local stop
		upkeep local start --members 1 --host 10.0.0.1 -- --bcrypt-cost=4; open
		eval "$(upkeep local env)"
		upkeepctl user add root:secret; upkeepctl user grant-role root root; upkeepctl auth enable
		upkeep local stop; upkeep local start; open; upkeep local stop
		upkeep local exec --members 1 --host 0.0.0.0 --tls --base-port 2379 -- \
			env ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 upkeepctl put k v
		! upkeep local start --host 10.0.0.2'`,
		"Warning: the members listen on 0.0.0.0", "open: :2379\nOK", "=127.0.0.1:2379",
		"Warning: the members listen on 10.0.0.1", "open: :2379\n", "open: :2379\n", "OK",
		"not an address of this machine")
	if strings.Count(out, "Warning: the members") != 2 {
		t.Errorf("a warning despite authentication:\n%s", out)
	}
}
