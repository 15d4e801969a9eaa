package tlsconfig

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// resolver executes the DNS queries of checkOrigin. *net.Resolver implements it.
type resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
	LookupAddr(ctx context.Context, address string) ([]string, error)
}

// checkOrigin returns an error if the certificate contains addresses or names, but not the remote address of the
// connection. Connections over a Unix socket are always accepted. The rules are those of etcd.
func checkOrigin(ctx context.Context, cert *x509.Certificate, remote net.Addr, dns resolver) error {
	if len(cert.IPAddresses) == 0 && len(cert.DNSNames) == 0 {
		return nil
	}
	host, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		return nil // a Unix socket has no remote address to check
	}
	ip := net.ParseIP(strings.SplitN(host, "%", 2)[0])
	if ip == nil {
		return nil
	}
	if slices.ContainsFunc(cert.IPAddresses, ip.Equal) {
		return nil
	}
	if len(cert.DNSNames) == 0 {
		return fmt.Errorf("tls: %q does not match any of IPAddresses %v", ip, cert.IPAddresses)
	}
	found, failures := hasName(ctx, ip, cert.DNSNames, dns)
	if found {
		return nil
	}
	err = fmt.Errorf("tls: %q does not match any of DNSNames %q", ip, cert.DNSNames)
	if len(failures) > 0 {
		err = fmt.Errorf("%w (%s)", err, strings.Join(failures, "; "))
	}
	return err
}

// hasName reports whether one of the names leads to ip, or ip to one of the names. All queries run at once, so that one
// without an answer does not use up the time of the handshake.
func hasName(ctx context.Context, ip net.IP, names []string, dns resolver) (found bool, failures []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		matches bool
		err     error
	}
	// The queries are not joined, because Go's resolver waits for its timeout even after a cancellation.
	answers, open := make(chan answer, 1+len(names)), 1
	go func() {
		hosts, _ := dns.LookupAddr(ctx, ip.String()) // many addresses have no name
		answers <- answer{matches: slices.ContainsFunc(hosts, func(host string) bool {
			return slices.ContainsFunc(names, func(name string) bool { return covers(name, host) })
		})}
	}()
	for _, name := range names {
		if strings.Contains(name, "*") {
			continue
		}
		open++
		go func() {
			addresses, err := dns.LookupHost(ctx, name)
			isIP := func(address string) bool { return ip.Equal(net.ParseIP(address)) }
			answers <- answer{slices.ContainsFunc(addresses, isIP), err}
		}()
	}
	for range open {
		if a := <-answers; a.matches {
			return true, nil
		} else if a.err != nil {
			failures = append(failures, a.err.Error())
		}
	}
	slices.Sort(failures)
	return false, failures
}

// covers reports whether a name in a certificate stands for a host. A wildcard stands for any number of labels.
func covers(name, host string) bool {
	name, host = strings.ToLower(name), strings.ToLower(strings.TrimSuffix(host, "."))
	return name == host || strings.HasPrefix(name, "*.") && strings.HasSuffix(host, name[1:])
}
