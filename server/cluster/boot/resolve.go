package boot

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// address is a peer URL at which a machine in the list may answer.
type address struct {
	entry string // for messages
	url   string
	err   error // the reason if the entry cannot be resolved
	// unlisted means that the machine is not in --join, and has called this one.
	unlisted bool
}

// resolve returns the addresses of the machines in a list, and the reasons not to found a cluster with this list. With --founders, a DNS
// name stands for all machines whose addresses it has.
func (n network) resolve(ctx context.Context, list []string) (addresses []address, problems []string) {
	at := func(machine string) string { return (&url.URL{Scheme: n.cfg.PeerScheme(), Host: machine}).String() }
	for _, machine := range list {
		host, port, _ := net.SplitHostPort(machine)
		if net.ParseIP(host) != nil || host == "localhost" {
			addresses = append(addresses, address{entry: machine, url: at(machine)})
			continue
		}
		ips, err := n.lookup(ctx, host)
		switch {
		case err != nil:
			addresses = append(addresses, address{entry: machine, err: err})
		case n.cfg.Founders == 0 || len(ips) == 0:
			addresses = append(addresses, address{entry: machine, url: at(machine)})
			if len(ips) > 1 {
				problems = append(problems, fmt.Sprintf("%s has the addresses %s: if they are several machines, add --founders with their number; "+
					"otherwise, list one address of the machine", host, strings.Join(ips, ", ")))
			}
		default:
			for _, ip := range ips {
				one := net.JoinHostPort(ip, port)
				addresses = append(addresses, address{entry: one, url: at(one)})
			}
		}
	}
	if own, _ := os.Hostname(); len(list) == 1 && n.cfg.Founders == 0 && !isOwnName(list[0], own) {
		problems = append(problems, fmt.Sprintf("%s is the only machine in --join: "+
			"to bootstrap a cluster of one member, add --founders 1", list[0]))
	}
	return addresses, problems
}

// isOwnName reports whether a machine in a list has an IP address, or the host name of this machine. Any other name may get the addresses
// of more machines later.
func isOwnName(machine, own string) bool {
	host, _, _ := net.SplitHostPort(machine)
	first, _, _ := strings.Cut(host, ".")
	own, _, _ = strings.Cut(strings.ToLower(own), ".")
	return net.ParseIP(host) != nil || host == "localhost" || first == own
}

// LookupDelay returns how long it currently takes to look up the host names of members.
func (b *Boot) LookupDelay() time.Duration { return b.names.Delay() }

// lookup returns the addresses at which other machines reach a host: those of IPv4, or if there are none, those of IPv6. The result is
// empty if the host has only loopback addresses. On many systems, /etc/hosts contains one for the name of the machine itself.
func (n network) lookup(ctx context.Context, host string) ([]string, error) {
	found, err := n.names.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	for i := range found {
		found[i] = found[i].Unmap()
	}
	found = slices.DeleteFunc(found, netip.Addr.IsLoopback)
	if is4 := slices.ContainsFunc(found, netip.Addr.Is4); is4 {
		found = slices.DeleteFunc(found, func(a netip.Addr) bool { return !a.Is4() })
	}
	slices.SortFunc(found, netip.Addr.Compare)
	var texts []string
	for _, a := range slices.Compact(found) {
		texts = append(texts, a.String())
	}
	return texts, nil
}
