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
	start := func(program string, args ...string) (running *exec.Cmd, printed *proc.Buffer) {
		cmd, out := exec.Command(program, args...), &proc.Buffer{}
		cmd.Env, cmd.Stdout, cmd.Stderr = environ, out, out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd, out
	}
	for _, words := range [][]string{{"put", "a", "b"}, {"put", "/_etcd/registry/t/_config/size", "1"}} {
		cmd, printed := start(upkeepctl, append(words, "--endpoints="+local(source.client[0]))...)
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%s: %v, %s", words, err, printed)
		}
	}

	mirror, _ := start(upkeepctl, "make-mirror", "--endpoints="+local(source.client[0]), local(dest.client[0]))
	defer func() { _ = mirror.Process.Kill(); _ = mirror.Wait() }()
	member, logs := start(proc.Build(t, "upkeep"), "--name=m", "--data-dir="+filepath.Join(t.TempDir(), "m"), "--unsafe-no-fsync", "--log-level=warn",
		"--listen-client-urls=http://"+founded.client[0], "--advertise-client-urls=http://"+founded.client[0],
		"--listen-peer-urls=http://"+founded.peer[0], "--initial-advertise-peer-urls=http://"+founded.peer[0],
		"--discovery-token=t", "--discovery-endpoints=http://"+local(source.client[0]))
	defer func() { _ = member.Process.Kill(); _ = member.Wait() }()
	waitHealthy(t, founded.client[0], logs)
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+dest.endpoints())
	for s.run(step{args: `get a --print-value-only`}).stdout != "b\n" {
		if t.Context().Err() != nil {
			t.Fatal("make-mirror does not copy")
		}
	}
	if n := used.Load(); n > 0 {
		t.Errorf("%d connections to the proxy", n)
	}
}
