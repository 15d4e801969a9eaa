package perimeter

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
)

// machines says where the cluster's machines are, according to the flags and to the member list.
type machines struct{ *Config }

// memberURLs returns the peer URLs of all members.
func (m machines) memberURLs() (urls []string) {
	if _, isListed := m.Cluster.Member(m.ID); !isListed {
		urls = slices.Clone(m.Contacts)
	}
	for _, one := range m.Cluster.Members() {
		urls = append(urls, one.PeerURLs...)
	}
	return urls
}

// ownURLs returns the peer URLs of this member.
func (m machines) ownURLs() []string {
	self, _ := m.Cluster.Member(m.ID)
	return slices.Concat(self.PeerURLs, m.Settings.PeerURLs())
}

// namedURLs returns the peer URLs in --join or --initial-cluster.
func (m machines) namedURLs() (urls []string) {
	if !m.Settings.Joins() {
		for _, one := range m.Settings.InitialCluster {
			urls = append(urls, one.PeerURLs...)
		}
		return urls
	}
	list, _ := m.Settings.Machines() // none if the list cannot be read
	for _, machine := range list {
		urls = append(urls, m.urlOf(machine))
	}
	return urls
}

// flagURLs is namedURLs with a URL for each machine. With --founders, a name stands for the machines at its addresses.
func (m machines) flagURLs(ctx context.Context) (urls []string) {
	if m.Settings.Founders == 0 {
		return m.namedURLs()
	}
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()
	list, _ := m.Settings.Machines() // none if the list cannot be read
	for _, machine := range list {
		host, port, _ := net.SplitHostPort(machine)
		if _, err := netip.ParseAddr(host); err == nil {
			urls = append(urls, m.urlOf(machine))
			continue
		}
		ips, _ := m.Lookup(ctx, host) // none if the name is unknown
		for _, ip := range ips {
			urls = append(urls, m.urlOf(net.JoinHostPort(ip.Unmap().String(), port)))
		}
	}
	return urls
}

func (m machines) urlOf(machine string) string {
	return (&url.URL{Scheme: m.Settings.PeerScheme(), Host: machine}).String()
}

// hostsOf returns the names and IP addresses in some peer URLs.
func hostsOf(peerURLs ...string) (hosts []string) {
	for _, text := range peerURLs {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") {
			hosts = append(hosts, u.Hostname())
		}
	}
	return hosts
}

// interfaceAddresses returns the addresses of this machine. Its name may not have them: Debian gives it 127.0.1.1.
func interfaceAddresses() (hosts []string) {
	all, _ := net.InterfaceAddrs() // none if a sandbox hides them
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			hosts = append(hosts, prefix.Addr().String())
		}
	}
	return hosts
}

// sortedSet returns each element of the lists once.
func sortedSet(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
