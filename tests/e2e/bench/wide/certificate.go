package wide

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// certificate serves as the authority, and as the certificate of the server and of its clients. With --auto-tls, each
// program would choose its own kind of key.
type certificate struct {
	file, keyFile string
	client        *tls.Config
}

func newCertificate(dir string) (c certificate, err error) {
	c.file = filepath.Join(dir, "tls.crt")
	c.keyFile = filepath.Join(dir, "tls.key")
	template := &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	template.Subject.CommonName = "bench"
	write := func(path, kind string, der []byte) {
		check(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	err = catch(func() {
		key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		write(c.file, "CERTIFICATE", must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)))
		write(c.keyFile, "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
		own := must(tls.LoadX509KeyPair(c.file, c.keyFile))
		c.client = &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
		c.client.RootCAs.AddCert(own.Leaf)
	})
	return c, err
}

func (c certificate) serverFlags() []string {
	return []string{"--cert-file", c.file, "--key-file", c.keyFile, "--trusted-ca-file", c.file, "--client-cert-auth"}
}

func (c certificate) ctlFlags() []string {
	return []string{"--cert", c.file, "--key", c.keyFile, "--cacert", c.file}
}
