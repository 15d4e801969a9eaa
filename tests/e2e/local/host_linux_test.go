package local

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestHost checks which ports --host opens, in a network of its own. All processes end with its namespaces.
func TestHost(t *testing.T) {
	d := newDeveloper(t)
	proc.Needs(t, "unshare", "ip", "ss")
	const private = "exec unshare -rnpf --mount-proc --kill-child "
	if out, err := d.command(private + "true").CombinedOutput(); err != nil {
		t.Skipf("namespaces are not available: %s", out)
	}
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
