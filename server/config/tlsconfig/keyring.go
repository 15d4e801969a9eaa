package tlsconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// errNotAllowed is returned for certificates whose names are not allowed. The text is etcd's.
var errNotAllowed = errors.New("client certificate authentication failed")

// Keyring creates the TLS configurations for one kind of connection. It reads its files again for every handshake.
type Keyring struct {
	kind     Kind
	settings Settings
	protocol Protocol
	logger   *zap.Logger

	// own is the certificate for accepted connections, and outgoing the one for connections that this member opens. Both may be nil, or
	// identical.
	own, outgoing *pair
	authorities   *textfile.Watched[*authorities] // CA certificates; nil means those of the machine
	revoked       *textfile.Watched[revoked]      // nil if there is no revocation list
}

// Open returns a Keyring. It reads the files of s once, so that a missing or invalid file is detected at the start. The error then names
// the flag that specifies this file. For settings with Auto, SelfSign must be called first.
func Open(k Kind, s Settings, p Protocol, logger *zap.Logger) (*Keyring, error) {
	r := &Keyring{kind: k, settings: s, protocol: p, logger: logger}
	if s.HasPair() {
		r.own = newPair(s.CertFile, s.KeyFile)
		r.outgoing = r.own
		if _, err := r.own.Load(); err != nil {
			return nil, fmt.Errorf("%s and %s: %w", k.flag("cert-file"), k.flag("key-file"), err)
		}
	}
	if s.ClientCertFile != "" {
		r.outgoing = newPair(s.ClientCertFile, s.ClientKeyFile)
		if _, err := r.outgoing.Load(); err != nil {
			return nil, fmt.Errorf("%s and %s: %w", k.flag("client-cert-file"), k.flag("client-key-file"), err)
		}
	}
	if s.TrustedCAFile != "" && !s.SelfSigned() {
		r.authorities = newAuthorities(s.TrustedCAFile)
		if _, err := r.authorities.Load(); err != nil {
			return nil, fmt.Errorf("%s: %w", k.flag("trusted-ca-file"), err)
		}
	}
	if s.CRLFile != "" {
		r.revoked = newRevocations(s.CRLFile)
		if _, err := r.revoked.Load(); err != nil {
			return nil, fmt.Errorf("%s: %w", k.flag("crl-file"), err)
		}
	}
	return r, nil
}

// CheckFiles reads the files again, and returns an error for each that has become invalid.
func (r *Keyring) CheckFiles() (errs []error) {
	note := func(flag string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", r.kind.flag(flag), err))
		}
	}
	if r.own != nil {
		_, err := r.own.Load()
		note("cert-file", err)
	}
	if r.outgoing != r.own {
		_, err := r.outgoing.Load()
		note("client-cert-file", err)
	}
	if r.authorities != nil {
		_, err := r.authorities.Load()
		note("trusted-ca-file", err)
	}
	if r.revoked != nil {
		_, err := r.revoked.Load()
		note("crl-file", err)
	}
	return errs
}

// current returns the certificate and key in the files. If they are invalid, for example because only one of the two files has been
// replaced, current returns the previous ones.
func (r *Keyring) current(p *pair) (*tls.Certificate, error) {
	if p == nil {
		return nil, errNoPair
	}
	cert, err := p.Load()
	if err == nil {
		return cert, nil
	}
	if cert, ok := p.Last(); ok {
		r.logger.Warn("the certificate files are invalid; the previous certificate stays in use",
			zap.Strings("files", p.Paths), zap.Error(err))
		return cert, nil
	}
	return nil, err
}

func (r *Keyring) base() *tls.Config {
	return &tls.Config{
		MinVersion:   max(r.protocol.MinVersion, tls.VersionTLS12),
		MaxVersion:   r.protocol.MaxVersion,
		CipherSuites: r.protocol.CipherSuites,
		Time:         r.protocol.Now,
		// A resumed session would not be verified again, although the files may have changed.
		SessionTicketsDisabled: true,
	}
}

// Server returns the configuration for accepting connections.
func (r *Keyring) Server() *tls.Config {
	c := r.base()
	c.NextProtos = []string{"h2", "http/1.1"}
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return r.current(r.own) }
	if !r.settings.RequiresClientCert() {
		return c
	}
	c.ClientAuth = tls.RequireAndVerifyClientCert
	once := c.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := once.Clone()
		var err error
		if c.ClientCAs, err = r.pool(); err != nil {
			return nil, err
		}
		ctx, remote := hello.Context(), hello.Conn.RemoteAddr()
		c.VerifyConnection = func(state tls.ConnectionState) error { return r.admit(ctx, remote, state) }
		return c, nil
	}
	return c
}

// Dialer returns the configuration for opening connections to the server with the given name.
func (r *Keyring) Dialer(serverName string) (*tls.Config, error) {
	c := r.base()
	c.ServerName = serverName
	c.NextProtos = []string{"h2"}
	// A self-signed certificate does not prove an identity, so such connections are protected from eavesdropping, but not from
	// impersonation. This is sufficient between members, which identify themselves in their messages. It is not sufficient for client
	// ports, to which tokens are sent.
	c.InsecureSkipVerify = r.settings.SelfSigned() && r.kind == Peer
	var err error
	if c.RootCAs, err = r.pool(); err != nil {
		return nil, err
	}
	if r.outgoing != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return r.current(r.outgoing) }
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if r.kind != Peer { // on the client port, the allowed names apply to clients, and not to servers
			return r.checkRevoked(state)
		}
		return cmp.Or(r.checkRevoked(state), r.checkNames(state))
	}
	return c, nil
}

// pool returns the CA certificates, or nil for those of the machine.
func (r *Keyring) pool() (*x509.CertPool, error) {
	if r.authorities == nil {
		return nil, nil
	}
	trusted, err := r.authorities.Load()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.kind.flag("trusted-ca-file"), err)
	}
	return trusted.pool, nil
}

// admit checks a certificate whose chain has been verified. It checks the revocation list, the allowed names and the origin of the
// connection.
func (r *Keyring) admit(ctx context.Context, remote net.Addr, state tls.ConnectionState) error {
	if err := cmp.Or(r.checkRevoked(state), r.checkNames(state)); err != nil {
		return err
	}
	if r.kind == Peer && !r.settings.SkipClientSANVerification && len(state.PeerCertificates) > 0 {
		return checkOrigin(ctx, state.PeerCertificates[0], remote, net.DefaultResolver)
	}
	return nil
}

// checkRevoked returns an error if the other side has shown a revoked certificate, or if the lists cannot be read.
func (r *Keyring) checkRevoked(state tls.ConnectionState) error {
	if r.revoked == nil {
		return nil
	}
	lists, err := r.revoked.Load()
	if err != nil {
		return fmt.Errorf("%s: %w", r.kind.flag("crl-file"), err)
	}
	return lists.check(state.PeerCertificates)
}

// checkNames returns an error if allowed names are configured and the certificate has none of them.
func (r *Keyring) checkNames(state tls.ConnectionState) error {
	var allowed func(*x509.Certificate) bool
	switch {
	case r.settings.SelfSigned():
		return nil
	case len(r.settings.AllowedCNs) > 0:
		allowed = func(c *x509.Certificate) bool { return slices.Contains(r.settings.AllowedCNs, c.Subject.CommonName) }
	case len(r.settings.AllowedHostnames) > 0:
		allowed = func(c *x509.Certificate) bool {
			return slices.ContainsFunc(r.settings.AllowedHostnames, func(name string) bool { return c.VerifyHostname(name) == nil })
		}
	default:
		return nil
	}
	for _, chain := range state.VerifiedChains {
		if len(chain) > 0 && allowed(chain[0]) {
			return nil
		}
	}
	return errNotAllowed
}
