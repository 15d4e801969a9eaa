package hostnames

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// SameURLs reports whether each URL in either list leads to the same place as one in the other list. For example, one
// may contain localhost and the other 127.0.0.1. A name that cannot be resolved equals only itself.
func SameURLs(ctx context.Context, r Resolver, a, b []string) bool {
	covers := func(list, others []string) bool {
		for _, u := range others {
			isSame := func(one string) bool { return SameURL(ctx, r, u, one) }
			if !slices.Contains(list, u) && !slices.ContainsFunc(list, isSame) {
				return false
			}
		}
		return true
	}
	return covers(a, b) && covers(b, a)
}

// SameURL reports whether two URLs are equal, or differ only in hosts that have an address in common.
func SameURL(ctx context.Context, r Resolver, a, b string) bool {
	x, errX := url.Parse(a)
	y, errY := url.Parse(b)
	switch {
	case errX != nil || errY != nil || x.Scheme != y.Scheme || x.Port() != y.Port() || x.Path != y.Path:
		return false
	case x.Host == y.Host || strings.HasPrefix(x.Scheme, "unix"):
		return x.Host == y.Host
	}
	ofX := addressesOf(ctx, r, x.Hostname())
	return slices.ContainsFunc(addressesOf(ctx, r, y.Hostname()), func(ip netip.Addr) bool {
		return slices.Contains(ofX, ip)
	})
}

func addressesOf(ctx context.Context, r Resolver, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}
	}
	ips, _ := r.LookupNetIP(ctx, "ip", host) // none after an error
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	return ips
}
