package tlsconfig

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Settings contains the files and rules for one kind of connection: with clients, or between members.
type Settings struct {
	CertFile, KeyFile string
	// ClientCertFile and ClientKeyFile are used for connections that this member opens. If they are empty, CertFile and KeyFile are used.
	ClientCertFile, ClientKeyFile string
	// TrustedCAFile contains the CA certificates that verify the other side. If it is set, clients must present a certificate.
	TrustedCAFile string
	// ClientCertAuth requires clients to present a certificate. Without TrustedCAFile, the CA certificates of the machine verify it.
	ClientCertAuth bool
	// CRLFile is a certificate revocation list, in PEM or DER format.
	CRLFile string
	// Auto creates a self-signed certificate if CertFile and KeyFile are empty. Such a certificate is not verified.
	Auto bool
	// AllowedCNs and AllowedHostnames restrict the names in certificates: a certificate must have at least one of the listed names. Only
	// one of the two lists may be set. If both are empty, all names are allowed.
	AllowedCNs, AllowedHostnames []string
	// SkipClientSANVerification disables the check that the connection comes from an address in the certificate.
	SkipClientSANVerification bool

	selfSigned bool // CertFile and KeyFile were created by SelfSign
}

// Kind is the kind of connection that settings are for.
type Kind int

const (
	Client Kind = iota // connections with clients
	Peer               // connections between members
)

// flag returns the name of the flag for a setting, with the prefix for this kind.
func (k Kind) flag(name string) string {
	switch {
	case k == Peer:
		return "--peer-" + name
	case name == "crl-file" || name == "cert-allowed-hostname" || name == "cert-allowed-cn":
		return "--client-" + name
	}
	return "--" + name
}

// String returns the name of the kind for messages.
func (k Kind) String() string {
	if k == Peer {
		return "peer"
	}
	return "client"
}

// HasPair reports whether CertFile and KeyFile are set.
func (s Settings) HasPair() bool { return s.CertFile != "" && s.KeyFile != "" }

// Serves reports whether the member can accept TLS connections: it has a certificate, or SelfSign creates one.
func (s Settings) Serves() bool { return s.HasPair() || s.Auto }

// SelfSigned reports whether the certificate is created by SelfSign.
func (s Settings) SelfSigned() bool { return s.selfSigned || s.Auto && !s.HasPair() }

// RequiresClientCert reports whether clients must present a certificate. If this member's certificate is self-signed, clients need no
// certificate: those of the other members are probably self-signed too, and cannot be verified. The rule is etcd's.
func (s Settings) RequiresClientCert() bool {
	return (s.ClientCertAuth || s.TrustedCAFile != "") && !s.SelfSigned()
}

// Check returns an error that names the flags of contradictory settings. It reads no files.
func (s Settings) Check(k Kind) error {
	var errs []error
	pair := func(cert, key, certName, keyName string) {
		if (cert == "") != (key == "") {
			errs = append(errs, fmt.Errorf("%s and %s must both be set (set to %q and %q)",
				k.flag(certName), k.flag(keyName), cert, key))
		}
	}
	pair(s.CertFile, s.KeyFile, "cert-file", "key-file")
	pair(s.ClientCertFile, s.ClientKeyFile, "client-cert-file", "client-key-file")
	if len(s.AllowedCNs) > 0 && len(s.AllowedHostnames) > 0 {
		errs = append(errs, fmt.Errorf("%s and %s cannot be used together: choose one of them",
			k.flag("cert-allowed-cn"), k.flag("cert-allowed-hostname")))
	}
	return errors.Join(errs...)
}

// Protocol restricts the TLS versions and cipher suites of all connections. The zero value means Go's defaults, which are TLS 1.2 and
// later.
type Protocol struct {
	CipherSuites           []uint16 // for TLS 1.2; the suites of TLS 1.3 are always enabled
	MinVersion, MaxVersion uint16   // 0 means no limit
	// Now returns the time at which certificates must be valid. If nil, the system's clock is used.
	Now func() time.Time
}

// These are the supported TLS versions.
const (
	TLS12 = "TLS1.2"
	TLS13 = "TLS1.3"
)

// ParseVersion parses "TLS1.2" or "TLS1.3". It returns 0 for "", which means no limit.
func ParseVersion(text string) (uint16, error) {
	switch text {
	case "":
		return 0, nil
	case TLS12:
		return tls.VersionTLS12, nil
	case TLS13:
		return tls.VersionTLS13, nil
	}
	return 0, fmt.Errorf("unexpected TLS version %q (must be one of: %s, %s)", text, TLS12, TLS13)
}

// ParseProtocol parses the names of cipher suites, which are those of Go, and the minimum and maximum TLS versions.
func ParseProtocol(suites []string, minVersion, maxVersion string) (Protocol, error) {
	var p Protocol
	var err error
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range suites {
		if name == "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" || name == "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" {
			name += "_SHA256" // Go and etcd also accept the older names of these suites
		}
		at := slices.IndexFunc(known, func(c *tls.CipherSuite) bool { return c.Name == name })
		if at < 0 {
			return p, fmt.Errorf("--cipher-suites: unexpected TLS cipher suite %q (names are those of Go's crypto/tls, such as %s)",
				name, tls.CipherSuiteName(tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256))
		}
		p.CipherSuites = append(p.CipherSuites, known[at].ID)
	}
	if p.MinVersion, err = ParseVersion(minVersion); err != nil {
		return p, fmt.Errorf("--tls-min-version: %w", err)
	}
	if p.MaxVersion, err = ParseVersion(maxVersion); err != nil {
		return p, fmt.Errorf("--tls-max-version: %w", err)
	}
	if p.MaxVersion != 0 && p.MinVersion > p.MaxVersion {
		return p, fmt.Errorf("--tls-min-version: min version (%s) is greater than max version (%s) of --tls-max-version",
			minVersion, maxVersion)
	}
	if p.MinVersion == tls.VersionTLS13 && len(suites) > 0 {
		return p, errors.New("--cipher-suites: cipher suites cannot be configured when only TLS1.3 is enabled by --tls-min-version")
	}
	return p, nil
}

// InsecureSuites returns the names of the configured suites that Go considers insecure.
func (p Protocol) InsecureSuites() []string {
	var names []string
	for _, c := range tls.InsecureCipherSuites() {
		if slices.Contains(p.CipherSuites, c.ID) {
			names = append(names, c.Name)
		}
	}
	return names
}
