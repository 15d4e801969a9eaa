package endpoints

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

// Certificates contains the certificates for the ports of clients and peers. The zero value contains none.
type Certificates struct {
	Now          func() time.Time   // see tlsconfig.Protocol
	client, peer *tlsconfig.Keyring // client is nil if no client URL uses TLS
}

func (c Certificates) of(kind tlsconfig.Kind) *tlsconfig.Keyring {
	if kind == tlsconfig.Peer {
		return c.peer
	}
	return c.client
}

// Open reads the certificates that already exist. It is called before anything is written to the disk.
func (c *Certificates) Open(cfg *config.Config, logger *zap.Logger) error {
	var err error
	if !cfg.PeerTLS.SelfSigned() {
		if c.peer, err = tlsconfig.Open(tlsconfig.Peer, cfg.PeerTLS, c.protocol(cfg), logger); err != nil {
			return err
		}
	}
	if servesTLS(cfg) && !cfg.ClientTLS.SelfSigned() {
		c.client, err = tlsconfig.Open(tlsconfig.Client, cfg.ClientTLS, c.protocol(cfg), logger)
	}
	return err
}

func (c *Certificates) protocol(cfg *config.Config) tlsconfig.Protocol {
	p := cfg.TLS
	p.Now = c.Now
	return p
}

// servesTLS reports whether one of the client URLs uses TLS.
func servesTLS(cfg *config.Config) bool {
	return slices.ContainsFunc(clientURLs(cfg), func(u url.URL) bool { return identity.IsSecure(&u) })
}

func clientURLs(cfg *config.Config) []url.URL {
	return slices.Concat(cfg.ListenClientURLs, cfg.ListenClientHTTPURLs, cfg.ListenMetricsURLs)
}

// SelfSign creates the certificates for --auto-tls and --peer-auto-tls, in the same place as etcd.
func (c *Certificates) SelfSign(cfg *config.Config, logger *zap.Logger) error {
	make := func(kind tlsconfig.Kind, side tlsconfig.Settings, urls []url.URL) (*tlsconfig.Keyring, error) {
		var hosts []string
		for _, u := range urls {
			if identity.IsSecure(&u) {
				hosts = append(hosts, serverName(&u))
			}
		}
		slices.Sort(hosts)
		dir := filepath.Join(cfg.DataDir, "fixtures", kind.String())
		signed, err := tlsconfig.SelfSign(side, dir, slices.Compact(hosts), cfg.SelfSignedYears)
		if err != nil {
			return nil, err
		}
		return tlsconfig.Open(kind, signed, c.protocol(cfg), logger)
	}
	var err error
	if c.peer == nil {
		if c.peer, err = make(tlsconfig.Peer, cfg.PeerTLS, cfg.ListenPeerURLs); err != nil {
			return err
		}
	}
	if c.client == nil && servesTLS(cfg) {
		c.client, err = make(tlsconfig.Client, cfg.ClientTLS, clientURLs(cfg))
	}
	return err
}

// InUse returns the certificates for clients and peers; see [tlsconfig.Keyring.InUse].
func (c *Certificates) InUse() (used []tlsconfig.UsedCertificate) {
	for _, ring := range []*tlsconfig.Keyring{c.client, c.peer} {
		if ring != nil {
			used = append(used, ring.InUse()...)
		}
	}
	return used
}

// CheckFiles returns an error for each file that has become invalid.
func (c *Certificates) CheckFiles() (errs []error) {
	for _, ring := range []*tlsconfig.Keyring{c.client, c.peer} {
		if ring != nil {
			errs = append(errs, ring.CheckFiles()...)
		}
	}
	return errs
}

// serverName returns the name that the certificate of a server must contain. This is the host in its URL or, for a Unix socket, the name of
// the file. etcd's client uses the same rule.
func serverName(u *url.URL) string {
	if network, socket := identity.Address(u); network == "unix" {
		name, _, _ := strings.Cut(path.Base(socket), ":")
		return name
	}
	return u.Hostname()
}

// SecurePeer performs the client's side of the TLS handshake with another member. protocol is the protocol on top of TLS: h2 or http/1.1.
func (c *Certificates) SecurePeer(ctx context.Context, conn net.Conn, peer *url.URL, protocol string) (net.Conn, error) {
	return handshake(ctx, conn, c.peer, peer, protocol)
}

// SecureClient performs the client's side of the TLS handshake with the client port of another member. The CA certificates that verify
// clients also verify the other member.
func (c *Certificates) SecureClient(ctx context.Context, conn net.Conn, server *url.URL) (net.Conn, error) {
	if c.client == nil {
		return nil, errors.New("this member has no certificate for client ports: use TLS for the client URLs of all members, or of none")
	}
	return handshake(ctx, conn, c.client, server, "h2")
}

func handshake(ctx context.Context, conn net.Conn, ring *tlsconfig.Keyring, server *url.URL, protocol string) (net.Conn, error) {
	settings, err := ring.Dialer(serverName(server))
	if err != nil {
		return nil, err
	}
	settings.NextProtos = []string{protocol}
	secure := tls.Client(conn, settings)
	return secure, secure.HandshakeContext(ctx)
}
