package cluster_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// accepts reports whether a client can read from its member.
func accepts(ctx context.Context, client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := client.Get(ctx, "k", clientv3.WithSerializable())
	return err == nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Each member checks certificates by its own wall clock.
func TestClockAheadRefusesCertificates(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := certs.NewAuthority(t, "ca")
		pair := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}})
		client := ca.Client(t, ca.Issue(t, certs.Spec{CommonName: "client", NotAfter: time.Now().Add(time.Hour)}))
		client.ServerName = "" // taken from the URL
		c := cluster.Start(t, cluster.TLS(tlsconfig.Settings{CertFile: pair.CertFile, KeyFile: pair.KeyFile, TrustedCAFile: ca.CertFile}, client))
		c.Member(0).JumpClock(2 * time.Hour)
		for i, want := range []bool{false, true, true} {
			if got := accepts(ctx, c.Member(i).NewClient()); got != want {
				t.Errorf("%s accepts the certificate: %v, want %v", c.Member(i).Name, got, want)
			}
		}
		c.Member(0).JumpClock(-2 * time.Hour)
		if !accepts(ctx, c.Member(0).NewClient()) {
			t.Error("the certificate is refused although the clock is right again")
		}
	})
}

// Each member checks JWTs by its own wall clock. Leases do not depend on it.
func TestClockAheadRefusesTokens(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("0123456789abcdef0123456789abcdef"), 0o600))
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(c *config.Config) { c.AuthToken = "jwt,sign-method=HS256,ttl=5m,priv-key=" + secret }))
		client := c.Client()
		lease, err := client.Grant(ctx, 600)
		must(t, err)
		_, err = client.UserAdd(ctx, "root", "x")
		must(t, err)
		_, err = client.UserGrantRole(ctx, "root", "root")
		must(t, err)
		_, err = client.AuthEnable(ctx)
		must(t, err)
		response, err := client.Authenticate(ctx, "root", "x")
		must(t, err)
		root := withToken(ctx, response.Token)
		for _, m := range c.Members() {
			if !accepts(root, m.Client()) {
				t.Errorf("%s refuses a new token", m.Name)
			}
			m.JumpClock(time.Hour)
			if accepts(root, m.Client()) {
				t.Errorf("%s accepts an expired token", m.Name)
			}
		}
		for _, m := range c.Members() {
			m.JumpClock(-time.Hour)
		}
		left, err := client.TimeToLive(root, lease.ID)
		must(t, err)
		if left.TTL < 500 {
			t.Errorf("the lease has %d s left, want almost 600", left.TTL)
		}
	})
}
