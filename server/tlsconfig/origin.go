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

// checkOrigin returns an error if the certificate contains addresses or names, but not the remote address of the connection. Names are
// resolved to addresses. Wildcards are compared with the names of the remote address. Connections over a Unix socket are always accepted.
// The rules are those of etcd.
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
	var failures []string
	for _, name := range cert.DNSNames {
		if strings.Contains(name, "*") {
			continue
		}
		addresses, err := dns.LookupHost(ctx, name)
		if err != nil {
			failures = append(failures, err.Error())
		}
		if slices.ContainsFunc(addresses, func(address string) bool { return ip.Equal(net.ParseIP(address)) }) {
			return nil
		}
	}
	if matchesWildcard(ctx, cert, ip, dns) {
		return nil
	}
	err = fmt.Errorf("tls: %q does not match any of DNSNames %q", ip, cert.DNSNames)
	if len(failures) > 0 {
		err = fmt.Errorf("%w (%s)", err, strings.Join(failures, "; "))
	}
	return err
}

// matchesWildcard reports whether one of the names of ip matches a wildcard in the certificate.
func matchesWildcard(ctx context.Context, cert *x509.Certificate, ip net.IP, dns resolver) bool {
	var wildcards []string
	for _, name := range cert.DNSNames {
		if strings.Contains(name, "*") {
			wildcards = append(wildcards, name)
		}
	}
	if len(wildcards) == 0 {
		return false
	}
	names, err := dns.LookupAddr(ctx, ip.String())
	if err != nil {
		return false
	}
	only := &x509.Certificate{DNSNames: wildcards}
	return slices.ContainsFunc(names, func(name string) bool { return only.VerifyHostname(strings.TrimSuffix(name, ".")) == nil })
}
