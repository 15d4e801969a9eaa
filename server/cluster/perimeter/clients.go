package perimeter

import (
	"context"
	"fmt"
	"net/netip"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file has the rule for the client port.

// CheckClient returns an error unless a client at an address is served.
func (g *Guard) CheckClient(ctx context.Context, address string) error {
	if !g.guardsClients() {
		return nil
	}
	ip, isRemote := remote(address)
	if !isRemote || g.isOwnMachine(ip) {
		return nil
	}
	refusal := status.Errorf(codes.FailedPrecondition, "etcdserver: this cluster has no users, so it serves only its "+
		"own machines, and not %s: %s", ip, g.remedies())
	if g.clients.stands(ip) {
		return refusal
	}
	patience, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	if g.own.await(patience, ip) {
		return nil
	}
	return g.refuse(ctx, ip, &g.clients, refusal)
}

func (g *Guard) guardsClients() bool { return g.Settings.OwnClientsOnly && !g.HasUsers() }

// isOwnMachine also counts the addresses from which members call, because the clients on their machines share them.
func (g *Guard) isOwnMachine(ip netip.Addr) bool { return g.own.has(ip) || g.dialback.hasConfirmed(ip) }

// remedies says how to admit other clients.
func (g *Guard) remedies() string {
	listening := &g.Settings.ListenClientURLs[0]
	setting := fmt.Sprintf("--listen-client-urls %s", listening)
	switch {
	case g.Settings.File != "": // the member would ignore the flag
		setting = fmt.Sprintf("`listen-client-urls: %s` in the config file", listening)
	case g.Settings.InContainer: // a flag would replace the arguments of the image, including --data-dir
		setting = fmt.Sprintf("the variable ETCD_LISTEN_CLIENT_URLS=%s", listening)
	}
	return "enable authentication on a member, or admit everybody with " + setting
}

// RefusedClients returns the addresses of the clients that were refused in the last minute, and would still be.
func (g *Guard) RefusedClients() (hosts []string) {
	if !g.guardsClients() {
		return nil
	}
	for _, ip := range g.clients.recent() {
		if !g.isOwnMachine(ip) {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts
}
