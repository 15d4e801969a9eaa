package ctl

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestConnectsDirectly checks that no program sends requests to members through the proxy in the environment. Companies
// often set it on all machines, without exceptions for the members of a cluster.
func TestConnectsDirectly(t *testing.T) {
	t.Parallel()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	var used atomic.Int64
	go func() {
		for {
			conn, err := proxy.Accept()
			if err != nil {
				return
			}
			used.Add(1)
			conn.Close()
		}
	}()
	environ := os.Environ()
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY"} {
		environ = append(environ, name+"=http://"+proxy.Addr().String(), strings.ToLower(name)+"=http://"+proxy.Addr().String(), "NO_PROXY=", "no_proxy=")
	}
	// Go never uses a proxy for 127.0.0.1 and localhost. 0.0.0.0 is another name of this machine.
	local := func(address string) string { return strings.Replace(address, "127.0.0.1", "0.0.0.0", 1) }

	source, dest, founded := freeAddresses(t, 1), freeAddresses(t, 1), freeAddresses(t, 1)
	startUpkeep(t, source)
	startUpkeep(t, dest)
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = environ
		return cmd
	}
	for _, words := range [][]string{{"put", "a", "b"}, {"put", "/_etcd/registry/t/_config/size", "1"}} {
		proc.Run(t, command(upkeepctl, append(words, "--endpoints="+local(source.client[0]))...))
	}

	proc.Spawn(t, command(upkeepctl, "make-mirror", "--endpoints="+local(source.client[0]), local(dest.client[0])))
	member := proc.Spawn(t, command(proc.Build(t, "upkeep"), "--name=m", "--data-dir="+filepath.Join(t.TempDir(), "m"), "--unsafe-no-fsync",
		"--listen-client-urls=http://"+founded.client[0], "--advertise-client-urls=http://"+founded.client[0],
		"--listen-peer-urls=http://"+founded.peer[0], "--initial-advertise-peer-urls=http://"+founded.peer[0],
		"--discovery-token=t", "--discovery-endpoints=http://"+local(source.client[0])))
	member.Await("ready to serve client requests")
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+dest.endpoints())
	wait.Until(t, "make-mirror copies the key", func() bool { return s.run(step{args: `get a --print-value-only`}).stdout == "b\n" })
	if n := used.Load(); n > 0 {
		t.Errorf("%d connections to the proxy", n)
	}
}
