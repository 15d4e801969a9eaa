package engine

import (
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
)

// served is a process that always runs. tests/e2e/local has the tests with real ones.
type served struct {
	Member
	url string
}

func (s served) State() (State, error) { return Serving, nil }
func (s served) Place() Place          { return Place{Number: 1, ClientURL: s.url} }

// drive returns a cluster whose only process is really the member of a virtual cluster, so that a test can let its time pass.
func drive(t *testing.T) (c, process *Cluster, client *clientv3.Client) {
	process, _ = start(t, func(s *Settings) {
		s.Members, s.Speed, s.Configure = 1, 0, func(c *config.Config) { c.BcryptCost = 4 }
	})
	p, err := Drive(Settings{Members: 1, LongestAdvance: time.Minute, Listen: func(int) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := p.Adopt(served{url: "http://" + process.Endpoints()[0]}); err != nil {
		t.Fatal(err)
	}
	return p.Cluster, process, connect(t, p.Cluster)
}

func TestLeaseExpiresOnProcess(t *testing.T) {
	c, process, client := drive(t)
	lease, err := client.Grant(request(t), 60)
	if err != nil {
		t.Fatal(err)
	}
	put(t, client, "lock", clientv3.WithLease(lease.ID))
	do(t, c, "expect lock")
	do(t, process, "advance 2m")
	if said, err := try(t, c, "check"); err == nil || !strings.Contains(err.Error(), "its lease has expired") {
		t.Errorf("check: %q, %v", said, err)
	}
}

func TestCommandsLogInOnProcess(t *testing.T) {
	c, _, client := drive(t)
	ctx := request(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put(t, client, "k")
	must(client.UserAdd(ctx, "root", "secret"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.AuthEnable(ctx))
	do(t, c, "expect k")
}
