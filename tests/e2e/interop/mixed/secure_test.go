package mixed

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

// TestSecureCluster runs members that require certificates from each other. Users and tokens must be valid on all
// members.
func TestSecureCluster(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	ca := certs.NewAuthority(t, "ca")
	shown := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}})
	c := proc.PrepareCluster(t, etcd, proc.PeerURLs(t, "https", 3), "--strict-reconfig-check=false", "--bcrypt-cost=4",
		"--peer-cert-file", shown.CertFile, "--peer-key-file", shown.KeyFile, "--peer-trusted-ca-file", ca.CertFile,
		"--peer-client-cert-auth", "--peer-cert-allowed-cn", "member")
	c.Restart()
	w := startWriter(t, c)
	for _, m := range c.Members[:2] {
		change(m, upkeep)
		w.check(m.Name + " is Upkeep's")
	}
	for _, leader := range c.Members {
		c.MoveLeader(c.Client(), leader)
		w.check(leader.Name + " leads")
	}
	tokensAreShared(t, c)
}

// tokensAreShared enables authentication, and checks that every member accepts the tokens of every other one.
func tokensAreShared(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	enableUsers(t, c.Client())
	for _, giver := range c.Members {
		for _, taker := range c.Members {
			// The client gets a token from its first endpoint, and uses the same token after SetEndpoints.
			one, err := clientv3.New(clientv3.Config{Endpoints: []string{giver.ClientURL}, Username: "root", Password: "secret", DialTimeout: patience})
			if err != nil {
				t.Fatalf("a token of %s: %v", giver.Name, err)
			}
			must(one.Put(ctx, "by-"+giver.Name, "v"))
			one.SetEndpoints(taker.ClientURL)
			if _, err := one.Get(ctx, "by-"+giver.Name); err != nil {
				t.Errorf("%s does not accept the token of %s: %v", taker.Name, giver.Name, err)
			}
			one.Close()
		}
	}
}
