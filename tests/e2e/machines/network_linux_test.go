package machines

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

// TestMain lets more tests run at the same time than there are processors, because they mostly wait. The flag -parallel overrides this.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// network connects the machines of one test. The network and each machine are network namespaces, which the kernel removes when the test
// ends. They have no connection to the outside, so tests that run at the same time can use the same addresses.
type network struct {
	t        *testing.T
	space    *netns.Namespace // contains the bridge between the machines, and the clients of the test
	machines []*machine
	writers  int

	mu struct {
		sync.Mutex
		addresses map[string][]string // by host name
	}
}

// subnet is the beginning of all addresses.
const subnet = "10.0.0."

// newNetwork returns a network without machines. It skips the test if this machine does not permit it.
func newNetwork(t *testing.T) *network {
	t.Helper()
	for _, program := range []string{"unshare", "mount", "hostname"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed: on Debian, install util-linux, mount and hostname", program)
		}
	}
	if out, err := exec.Command("unshare", "--mount", "--uts", "mount", "--bind", t.TempDir(), "/etc").CombinedOutput(); err != nil {
		t.Skipf("this user may not create namespaces; run the test as root: %v: %s", err, out)
	}
	n := &network{t: t, space: netns.Bridge(t, subnet+"254/24")}
	n.mu.addresses = map[string][]string{}
	return n
}

// name sets the addresses of a host name. No address removes the name.
func (n *network) name(host string, addresses ...string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.addresses[host] = addresses
	for _, m := range n.machines {
		m.writeHosts(n.mu.addresses)
	}
}

// dial connects a client of the test to a port of a machine.
func (n *network) dial(ctx context.Context, target string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	addresses := n.mu.addresses[host]
	n.mu.Unlock()
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	return n.space.Dial(ctx, net.JoinHostPort(addresses[0], port))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
