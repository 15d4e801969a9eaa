package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"syscall"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/api/httpapi"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

// Port is an open listener, or the part of one that accepts a single protocol.
type Port struct {
	net.Listener
	URL url.URL // the configured URL
}

// Listeners contains the member's open ports. Ports that serve two protocols are split into a Port for each. The zero value has no ports.
type Listeners struct {
	Clients     Clients
	opened      []opened
	PeerGRPC    []Port
	PeerHTTP    []Port
	ClientGRPC  []Port
	ClientHTTP  []Port
	MetricsHTTP []Port
}

// opened is an open port that does not accept connections yet. Secure adds TLS if the URL requires it, and then calls serve, which adds the
// port to a list such as ClientGRPC.
type opened struct {
	Port
	kind  tlsconfig.Kind
	serve func(Port)
}

type listenFunc func(network, address string) (net.Listener, error)

// Open opens all ports in cfg. It is called before the member writes any file, so a start that fails because a port is in use changes
// nothing. The function listen opens a single port. If it is nil, Open listens on the network.
func (l *Listeners) Open(cfg *config.Config, listen listenFunc) error {
	if listen == nil {
		listen = networkListener(cfg)
	}
	grpcOnly := len(cfg.ListenClientHTTPURLs) > 0
	for _, group := range []struct {
		flag       string
		urls       []url.URL
		kind       tlsconfig.Kind
		aboveLimit int // connections beyond the limit of Clients
		serve      func(Port)
	}{
		{"listen-peer-urls", cfg.ListenPeerURLs, tlsconfig.Peer, 0, func(p Port) { split(p, &l.PeerGRPC, &l.PeerHTTP) }},
		{"listen-client-urls", cfg.ListenClientURLs, tlsconfig.Client, 0, func(p Port) {
			if grpcOnly {
				l.ClientGRPC = append(l.ClientGRPC, p)
				return
			}
			split(p, &l.ClientGRPC, &l.ClientHTTP)
		}},
		{"listen-client-http-urls", cfg.ListenClientHTTPURLs, tlsconfig.Client, 0, func(p Port) {
			l.ClientHTTP = append(l.ClientHTTP, p)
		}},
		{"listen-metrics-urls", cfg.ListenMetricsURLs, tlsconfig.Client, probeConnections, func(p Port) {
			l.MetricsHTTP = append(l.MetricsHTTP, p)
		}},
	} {
		for _, u := range withoutCovered(group.urls) {
			n, err := listenOn(listen, u)
			if err != nil {
				err = l.explainOverlap(err, u)
				return fmt.Errorf("--%s %s: %w", group.flag, u.String(), err)
			}
			if group.kind == tlsconfig.Client {
				n = l.Clients.listener(n, group.aboveLimit)
			}
			l.opened = append(l.opened, opened{Port{n, u}, group.kind, group.serve})
		}
	}
	return nil
}

// withoutCovered leaves out each URL that another one includes, because it has the same scheme and port, and the host 0.0.0.0 or [::]. A
// listener on either of these accepts connections to all addresses of IPv4 and IPv6, and the system refuses a second one on its port.
func withoutCovered(urls []url.URL) (needed []url.URL) {
	for i, u := range urls {
		first := slices.IndexFunc(urls, func(all url.URL) bool {
			network, _ := identity.Address(&all)
			return network == "tcp" && isUnspecified(all) && all.Scheme == u.Scheme && all.Port() == u.Port() && u.Port() != "0"
		})
		if first < 0 || first == i {
			needed = append(needed, u)
		}
	}
	return needed
}

// Secure starts accepting connections. It adds TLS where the URL requires it, and splits the connections by protocol.
func (l *Listeners) Secure(certificates Certificates, logger *zap.Logger) {
	for i := range l.opened {
		o := &l.opened[i]
		if identity.IsSecure(&o.URL) {
			rejected := &rejections{logger: logger, kind: o.kind}
			o.Listener = tlsconfig.NewListener(o.Listener, certificates.of(o.kind).Server(), rejected.add)
		}
		o.serve(o.Port)
	}
	for i, p := range l.ClientGRPC {
		l.ClientGRPC[i].Listener = grpcListener{p.Listener}
	}
}

func split(p Port, grpcs, https *[]Port) {
	g, h := httpapi.Split(p.Listener)
	*grpcs, *https = append(*grpcs, Port{g, p.URL}), append(*https, Port{h, p.URL})
}

func listenOn(listen listenFunc, u url.URL) (net.Listener, error) {
	network, address := identity.Address(&u)
	n, err := listen(network, address)
	if network == "tcp" {
		err = tcpport.Explain(err, address)
	} else {
		err = explainSocket(err, address)
	}
	return n, err
}

// explainOverlap improves the error for a URL whose port is in use by a listener of this process on another address, which includes that of
// the URL.
func (l *Listeners) explainOverlap(err error, u url.URL) error {
	use := new(tcpport.InUseError)
	if !errors.As(err, &use) || use.PID != os.Getpid() || use.Connection {
		return err
	}
	for _, o := range l.opened {
		if o.URL.Port() == u.Port() && o.URL.Hostname() != u.Hostname() && (isUnspecified(o.URL) || isUnspecified(u)) {
			return fmt.Errorf("port %s is in use by this process itself, for %s: 0.0.0.0 and [::] each include all addresses of this "+
				"machine, of IPv4 and IPv6; remove one of the two URLs", u.Port(), o.URL.String())
		}
	}
	return err
}

func isUnspecified(u url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "" || err == nil && ip.IsUnspecified()
}

// explainSocket improves the error of a failed Listen on a Unix socket.
func explainSocket(err error, path string) error {
	switch {
	case err == nil:
		return nil
	case len(path) > maxSocketPath:
		return fmt.Errorf("the path of a Unix socket can have at most %d bytes, and this one has %d", maxSocketPath, len(path))
	case tcpport.InUse(err) && !isSocket(path):
		return fmt.Errorf("%w: there is a file at this path that is not a socket", err)
	case tcpport.InUse(err):
		return fmt.Errorf("%w: another process listens on this socket", err)
	}
	return err
}

func isSocket(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().Type() == os.ModeSocket
}

// networkListener listens on the network, with the socket options of cfg.
func networkListener(cfg *config.Config) listenFunc {
	options := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		var errs []error
		err := conn.Control(func(fd uintptr) {
			if cfg.SocketReuseAddress {
				errs = append(errs, reuseAddress(fd))
			}
			if cfg.SocketReusePort {
				errs = append(errs, reusePort(fd))
			}
		})
		return errors.Join(append(errs, err)...)
	}}
	return func(network, address string) (net.Listener, error) {
		l, err := options.Listen(context.Background(), network, address)
		if network == "unix" && tcpport.InUse(err) && deserted(address) {
			if err := os.Remove(address); err != nil {
				return nil, err
			}
			return options.Listen(context.Background(), network, address)
		}
		return l, err
	}
}

// deserted reports whether path is a Unix socket on which no process listens. A process that was killed leaves such a socket. For any other
// file, deserted returns false, so that it is not removed.
func deserted(path string) bool {
	if !isSocket(path) {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
	}
	return refused(err)
}

// Close closes all ports.
func (l *Listeners) Close() {
	for _, o := range l.opened {
		o.Close()
	}
}
