package localcluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

const (
	certificateLife = 365 * 24 * time.Hour
	// renewBefore is how long a certificate must remain valid to be used for another run.
	renewBefore = 7 * 24 * time.Hour
	// virtualAddresses is the number of members in virtual time that the certificate is valid for, including those
	// added later. Their addresses are 127.0.1.1, 127.0.1.2 and so on.
	virtualAddresses = 32
)

// Certificates contains the paths of the files that --tls creates: an authority and three key pairs, one for all
// members, one for clients and one for the console. The certificate of the console has no common name, because members
// refuse HTTP requests from a client with a common name while authentication is enabled.
type Certificates struct {
	Authority               string
	memberCert, memberKey   string
	ClientCert, ClientKey   string
	consoleCert, consoleKey string
	host                    string // see Plan.Host
}

// Certificates returns the paths of the files for TLS.
func (p Plan) Certificates() Certificates {
	at := func(name string) string { return filepath.Join(p.Dir, "tls", name) }
	return Certificates{
		at("ca.crt"), at("member.crt"), at("member.key"), at("client.crt"), at("client.key"),
		at("console.crt"), at("console.key"), p.Host,
	}
}

// outerNames returns the names and addresses under which containers and other machines reach the members.
func (c Certificates) outerNames() []string {
	if c.host == "" {
		return nil
	}
	names := []string{"host.docker.internal", "host.containers.internal"}
	if !net.ParseIP(c.host).IsUnspecified() {
		return append(names, c.host)
	}
	addresses, _ := net.InterfaceAddrs() // on an error, only the names work
	for _, address := range addresses {
		// IPv6 addresses change so often that clients would need a new authority every day.
		if network, ok := address.(*net.IPNet); ok && network.IP.To4() != nil {
			names = append(names, network.IP.String())
		}
	}
	return names
}

// memberFlags returns the flags that make a member require a certificate of this authority from clients and from other
// members.
func (c Certificates) memberFlags() []string {
	return []string{
		"--cert-file=" + c.memberCert, "--key-file=" + c.memberKey, "--trusted-ca-file=" + c.Authority, "--client-cert-auth",
		"--peer-cert-file=" + c.memberCert, "--peer-key-file=" + c.memberKey, "--peer-trusted-ca-file=" + c.Authority, "--peer-client-cert-auth",
	}
}

// Client returns the TLS configuration of a client. It creates new files unless those of the last run are still valid.
func (c Certificates) Client() (*tls.Config, error) {
	if config, err := c.load(); err == nil {
		return config, nil
	}
	if err := c.make(); err != nil {
		return nil, fmt.Errorf("--tls: %w", err)
	}
	return c.load()
}

func (c Certificates) load() (*tls.Config, error) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	text, err := os.ReadFile(c.Authority)
	if err != nil {
		return nil, err
	}
	if !config.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate", c.Authority)
	}
	for _, files := range [][2]string{{c.memberCert, c.memberKey}, {c.consoleCert, c.consoleKey}, {c.ClientCert, c.ClientKey}} {
		pair, err := tls.LoadX509KeyPair(files[0], files[1])
		if err != nil {
			return nil, err
		}
		verify := x509.VerifyOptions{
			Roots: config.RootCAs, CurrentTime: time.Now().Add(renewBefore), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if _, err := pair.Leaf.Verify(verify); err != nil {
			return nil, err
		}
		for _, name := range c.outerNames() {
			if err := pair.Leaf.VerifyHostname(name); err != nil && files[0] == c.memberCert {
				return nil, err
			}
		}
		config.Certificates = []tls.Certificate{pair} // the last pair is the client's
	}
	return config, nil
}

// Console returns the TLS configuration of the console: a copy of the clients' configuration, but with the console's
// certificate. Call the method Client first, because it creates missing files.
func (c Certificates) Console(client *tls.Config) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(c.consoleCert, c.consoleKey)
	config := client.Clone()
	config.Certificates = []tls.Certificate{pair}
	return config, err
}

// identities returns all certificates that the authority has issued, beginning with the one without a name.
func (c Certificates) identities() (all []tls.Certificate, err error) {
	for _, files := range [][2]string{
		{c.consoleCert, c.consoleKey}, {c.ClientCert, c.ClientKey}, {c.memberCert, c.memberKey},
	} {
		pair, err := tls.LoadX509KeyPair(files[0], files[1])
		if err != nil {
			return nil, err
		}
		all = append(all, pair)
	}
	return all, nil
}

// make creates new files. It does not store the authority's key, so no further certificates can be issued.
func (c Certificates) make() error {
	if err := os.MkdirAll(filepath.Dir(c.Authority), 0o700); err != nil {
		return err
	}
	root := template("upkeep local")
	root.IsCA, root.BasicConstraintsValid, root.KeyUsage = true, true, x509.KeyUsageCertSign
	authority, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	err = signed(root, root, &authority.PublicKey, authority, c.Authority)
	member, client := template("member"), template("client")
	member.IPAddresses, member.DNSNames = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}, []string{"localhost"}
	for i := range virtualAddresses {
		member.IPAddresses = append(member.IPAddresses, net.IPv4(127, 0, 1, byte(1+i)))
	}
	for _, name := range c.outerNames() {
		if ip := net.ParseIP(name); ip != nil {
			member.IPAddresses = append(member.IPAddresses, ip)
		} else {
			member.DNSNames = append(member.DNSNames, name)
		}
	}
	member.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} // each member is also a client of the others
	client.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	console := template("")
	console.ExtKeyUsage = client.ExtKeyUsage
	return errors.Join(err, issue(console, root, authority, c.consoleCert, c.consoleKey), issue(member, root, authority, c.memberCert, c.memberKey), issue(client, root, authority, c.ClientCert, c.ClientKey))
}

func template(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-certificateLife), NotAfter: now.Add(certificateLife),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

func issue(leaf, root *x509.Certificate, authority *ecdsa.PrivateKey, certFile, keyFile string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return errors.Join(writePEM(keyFile, "PRIVATE KEY", der), signed(leaf, root, &key.PublicKey, authority, certFile))
}

func signed(leaf, root *x509.Certificate, of *ecdsa.PublicKey, authority *ecdsa.PrivateKey, path string) error {
	der, err := x509.CreateCertificate(rand.Reader, leaf, root, of, authority)
	if err != nil {
		return err
	}
	return writePEM(path, "CERTIFICATE", der)
}

func writePEM(path, kind string, der []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}
