package command

import (
	"bytes"
	"context"
	"crypto/rand"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// network connects commands and servers in virtual time. There, a timeout expires only after everything else has happened, however
// busy the machine is.
type network struct {
	t     *testing.T
	host  *memnet.Host
	port  int    // of the last listener
	input string // the standard input of each command
	cache string // the cache directory, or "" for a new one for each command
	// local, if set, has a member that answers at the default endpoint.
	local *cluster.Cluster
}

// inVirtualTime runs a test with a new network.
func inVirtualTime(t *testing.T, test func(*testing.T, *network)) {
	// Some commands wait for signals. The first such call starts goroutines, which must not belong to the bubble.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	virtual.Test(t, func(t *testing.T) { test(t, &network{t: t, host: memnet.New(1).Host("127.0.0.1"), port: 1000}) })
}

// listen returns a listener that is closed at the end of the test. Until a server uses it, it accepts connections but never answers.
func (n *network) listen() net.Listener {
	n.t.Helper()
	n.port++
	l, err := n.host.Listen(n.port)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { l.Close() })
	return l
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	if n.local != nil && address == "127.0.0.1:2379" {
		return n.local.Network().Host(cluster.ClientHost).Dial(ctx, n.local.Member(0).Host+":2379")
	}
	return n.host.Dial(ctx, address)
}

// run runs a command with the words of line and the given flags.
func (n *network) run(line string, flags ...string) (code int, out, errOut string) {
	var printed, errors bytes.Buffer
	a := newApp(strings.NewReader(n.input), &printed, &errors)
	a.dial = n.dial
	a.cacheDir = n.cache
	if n.cache == "" {
		a.cacheDir = filepath.Join(os.TempDir(), "upkeep-test-"+rand.Text())
		defer os.RemoveAll(a.cacheDir)
	}
	code = a.run(n.t.Context(), append(strings.Fields(line), flags...))
	return code, printed.String(), errors.String()
}
