package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

// FuzzFiles: files with CA certificates, revocation lists, and certificates with keys are either parsed, or cause an error.
func FuzzFiles(f *testing.F) {
	ca := certs.NewAuthority(f, "ca")
	own := ca.Issue(f, certs.Spec{CommonName: "m0", IPs: []string{"127.0.0.1"}})
	dir := f.TempDir()
	ca.Revoke(f, filepath.Join(dir, "crl.pem"), own)
	ca.Revoke(f, filepath.Join(dir, "crl.der"), own)
	for _, path := range []string{ca.CertFile, own.CertFile, own.KeyFile, filepath.Join(dir, "crl.pem"), filepath.Join(dir, "crl.der")} {
		content, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(content)
		f.Add(content[:len(content)/2])
	}
	f.Add([]byte("-----BEGIN CERTIFICATE-----\n\n-----END CERTIFICATE-----\n"))
	key, err := os.ReadFile(own.KeyFile)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if pool, err := newAuthorities("a").Parse([][]byte{content}); err == nil && pool == nil {
			t.Error("parsing CA certificates returned neither a pool nor an error")
		}
		if list, err := newRevocations("a").Parse([][]byte{content}); err == nil {
			_ = list.check(nil)
			_ = list.check([]*x509.Certificate{own.Cert, ca.Cert})
		}
		if cert, err := newPair("a", "b").Parse([][]byte{content, key}); err == nil && cert.Leaf == nil {
			t.Error("a pair has no certificate")
		}
		if cert, err := tls.X509KeyPair(content, content); err == nil && cert.PrivateKey == nil {
			t.Error("a pair has no key")
		}
	})
}
