package tlsconfig

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

func TestSeveralRevocationLists(t *testing.T) {
	old, next := certs.NewAuthority(t, "old"), certs.NewAuthority(t, "next")
	anna, ben := old.Issue(t, certs.Spec{}), next.Issue(t, certs.Spec{})
	read := func(path string) string {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	list := func(ca *certs.Authority, name string, of certs.Pair) string {
		path := filepath.Join(t.TempDir(), name)
		ca.Revoke(t, path, of)
		return read(path)
	}
	pem1, pem2 := list(old, "l.pem", anna), list(next, "l.pem", ben)
	der1, der2 := list(old, "l.der", anna), list(next, "l.der", ben)
	parse := func(content string) (revoked, error) { return newRevocations("lists").Parse([][]byte{[]byte(content)}) }
	twin := *ben.Cert // has the same serial number from the other authority
	twin.Issuer = anna.Cert.Issuer
	for name, content := range map[string]string{
		"PEM": pem1 + pem2, "DER": der1 + der2 + "\n", "DER and PEM": der1 + pem2, "PEM and DER": pem1 + der2,
		"among other text": "\ufeff" + pem1 + read(next.CertFile) + "# next\n" + pem2 + "# end\n",
	} {
		lists, err := parse(content)
		for cert, want := range map[*x509.Certificate]bool{anna.Cert: true, ben.Cert: true, &twin: false} {
			if refusal := lists.check([]*x509.Certificate{cert}); err != nil || (refusal != nil) != want {
				t.Errorf("%s, a certificate of %s: %v, %v", name, cert.Issuer, err, refusal)
			}
		}
	}
	for name, content := range map[string]string{
		"empty": "", "no list": read(old.CertFile), "short PEM": pem1 + pem2[:100], "short DER": der1 + der2[:100],
		"short first list": pem1[:100] + "\n" + pem2, "no line break": strings.TrimSpace(pem1) + pem2,
	} {
		if _, err := parse(content); err == nil {
			t.Errorf("%s: the file was accepted", name)
		}
	}
}

func TestRevokedServer(t *testing.T) {
	ca := certs.NewAuthority(t, "ca")
	pair, list := ca.Issue(t, certs.Spec{IPs: []string{"127.0.0.1"}}), filepath.Join(t.TempDir(), "list")
	server := open(t, Peer, Settings{CertFile: pair.CertFile, KeyFile: pair.KeyFile}, Protocol{}).Server()
	for _, revoked := range [][]certs.Pair{nil, {pair}} {
		ca.Revoke(t, list, revoked...)
		for _, kind := range []Kind{Peer, Client} {
			ring := open(t, kind, Settings{TrustedCAFile: ca.CertFile, CRLFile: list}, Protocol{})
			client, err := ring.Dialer("127.0.0.1")
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := shake(t, server, client); (err != nil) != (revoked != nil) {
				t.Errorf("with %d revoked certificates: %v", len(revoked), err)
			}
		}
	}
}
