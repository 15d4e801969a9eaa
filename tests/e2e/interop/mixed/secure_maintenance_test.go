package mixed

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestSecureMixedClusterIsMaintained checks maintenance of members of etcd that require client certificates and
// authentication. The leader uses its own certificate, and creates a token for the user root. This must work with every
// type of token.
func TestSecureMixedClusterIsMaintained(t *testing.T) {
	longrun.Only(t)
	needsUpkeep(t)
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("of all members"), 0o600); err != nil {
		t.Fatal(err)
	}
	signed := "jwt,sign-method=HS256,priv-key=" + secret
	upkeep := proc.Build(t, "upkeep")
	for version, tokens := range map[string]string{"etcd-3.5": "simple", "etcd-3.6": "simple", "etcd": signed} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			ca := certs.NewAuthority(t, "ca")
			shown := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}})
			c := secureClients(t, proc.Peer(t, version), "--auth-token", tokens, "--client-cert-auth",
				"--cert-file", shown.CertFile, "--key-file", shown.KeyFile, "--trusted-ca-file", ca.CertFile)
			fragment(t, c)
			leader := c.Members[0]
			leader.Append(small()...)
			change(leader, upkeep)
			enableUsers(t, c.Client())
			root, err := clientv3.New(clientv3.Config{
				Endpoints: strings.Split(c.Endpoints(), ","), Username: "root", Password: "secret", DialTimeout: patience,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer root.Close()
			c.MoveLeader(root, leader)
			for _, m := range c.Members {
				wait.Until(t, m.Name+" is defragmented", func() bool {
					s, err := root.Status(t.Context(), m.ClientURL)
					return err == nil && s.DbSize < 1<<20
				})
			}
		})
	}
}

// secureClients starts three members that advertise only a client URL with TLS. The test itself uses a second client
// URL of each member, without TLS.
func secureClients(t *testing.T, program string, flags ...string) *proc.Cluster {
	t.Helper()
	c := proc.PrepareCluster(t, program, proc.PeerURLs(t, "http", 3), flags...)
	for _, m := range c.Members {
		secure := "https://" + ports.Address(t)
		m.Append("--listen-client-urls", m.ClientURL+","+secure, "--advertise-client-urls", secure, "--strict-reconfig-check=false")
	}
	c.Restart()
	return c
}

// enableUsers enables authentication with a user root whose password is "secret".
func enableUsers(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if _, err := client.UserAdd(ctx, "root", "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := client.UserGrantRole(ctx, "root", "root"); err != nil {
		t.Fatal(err)
	}
	if _, err := client.AuthEnable(ctx); err != nil {
		t.Fatal(err)
	}
}
