package flags

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestDiscoveryOverTLS lets members find each other through a service that requires certificates. The members also
// present certificates to each other. A member without a certificate keeps waiting.
func TestDiscoveryOverTLS(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t, "ca")
	pair := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}})
	for _, c := range []struct{ name, service, members string }{
		{"at Upkeep", proc.Build(t, "upkeep"), proc.Build(t, "upkeep")},
		{"at etcd", proc.Peer(t, "etcd"), proc.Build(t, "upkeep")},
		{"etcd at Upkeep", proc.Build(t, "upkeep"), proc.Peer(t, "etcd")},
	} {
		t.Run(c.name, func(t *testing.T) {
			secure := ports.Address(t)
			service := proc.Prepare(t, c.service, "service", filepath.Join(t.TempDir(), "service"), "http://"+ports.Address(t))
			service.Append("--listen-client-urls", "https://"+secure+","+service.ClientURL, "--advertise-client-urls", "https://"+secure,
				"--cert-file", pair.CertFile, "--key-file", pair.KeyFile, "--trusted-ca-file", ca.CertFile, "--client-cert-auth")
			service.Restart()
			put(t, service.Client(), registry+"_config/size", "2")
			at := []string{"--discovery-endpoints", "https://" + secure, "--discovery-cacert", ca.CertFile}
			shown := append(at, "--discovery-cert", pair.CertFile, "--discovery-key", pair.KeyFile)
			var members []*proc.Member
			for i := range 2 {
				m := proc.Prepare(t, c.members, fmt.Sprintf("m%d", i), filepath.Join(t.TempDir(), "data"), "https://"+ports.Address(t))
				m.Only(append([]string{
					"--name", m.Name, "--data-dir", m.DataDir, "--listen-client-urls", m.ClientURL, "--advertise-client-urls", m.ClientURL,
					"--listen-peer-urls", m.PeerURL, "--initial-advertise-peer-urls", m.PeerURL, "--discovery-token", "meet",
					"--peer-cert-file", pair.CertFile, "--peer-key-file", pair.KeyFile, "--peer-trusted-ca-file", ca.CertFile, "--peer-client-cert-auth",
				}, shown...)...)
				members = append(members, m)
			}
			proc.Together(t, members...).Restart()
			list, err := members[1].Client().MemberList(deadline(t))
			if err != nil || len(list.Members) != 2 {
				t.Errorf("%v, %v", list, err)
			}
			if c.name != "at Upkeep" {
				return
			}
			nobody := discoveringMember(t, c.members, "m2", service, at...)
			nobody.Launch()
			nobody.WaitOutput(`the discovery service does not answer`)
		})
	}
}
