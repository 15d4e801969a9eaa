package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Certificates expire. Members that are connected keep their connections, and new connections are refused. Once the
// files are renewed, new connections succeed again without a restart of any member.
func TestCertificatesExpireAndAreRenewed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := certs.NewAuthority(t, "ca")
		spec := certs.Spec{CommonName: "member", IPs: []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}, NotAfter: time.Now().Add(10 * time.Minute), In: t.TempDir()}
		pair := ca.Issue(t, spec)
		client := ca.Client(t, ca.Issue(t, certs.Spec{CommonName: "client"}))
		client.ServerName = "" // taken from the URL
		c := cluster.Start(t, cluster.Heartbeat(time.Second), cluster.TLS(tlsconfig.Settings{
			CertFile: pair.CertFile, KeyFile: pair.KeyFile, TrustedCAFile: ca.CertFile,
		}, client))
		c.Put("k", "1")
		expectWarnings := func(text string, want int) {
			t.Helper()
			status, err := c.Member(0).UpkeepClient().Status(ctx, &upkeeppb.StatusRequest{})
			must(t, err)
			if strings.Count(strings.Join(status.Problems, "\n"), text) != want {
				t.Errorf("the problems are %q, want %d with %q", status.Problems, want, text)
			}
		}
		expectWarnings(pair.CertFile, 3)
		expectWarnings(ca.CertFile, 0)
		away := c.Member(2)
		c.Network().Isolate(away.Host)
		time.Sleep(15 * time.Minute) // less than the 30 minutes after which the idle client would disconnect
		c.Put("k", "2")
		brief := func() error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			_, err := c.Member(0).NewClient().Get(ctx, "k")
			return err
		}
		if brief() == nil {
			t.Error("a client accepted an expired certificate")
		}
		c.Network().Rejoin(away.Host)
		time.Sleep(time.Minute)
		if away.Server().Leader() != 0 {
			t.Error("a member with an expired certificate could reconnect")
		}

		spec.NotAfter = time.Now().Add(6 * time.Hour)
		ca.Issue(t, spec)
		c.Wait("the member to reconnect and catch up", func() bool { return away.Server().Revision() == c.Leader().Server().Revision() })
		if err := brief(); err != nil {
			t.Error(err)
		}
		time.Sleep(11 * time.Second)
		expectWarnings("certificate", 0)
	})
}
