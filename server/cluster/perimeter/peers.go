package perimeter

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// This file has the rule for the peer port.

// CheckPeer returns an error unless a caller may act as a member. ctx is the context of the call, which has its pass.
// The code of the error is Unavailable, so the caller tries again.
func (g *Guard) CheckPeer(ctx context.Context, address string) error {
	ip, isRemote := remote(address)
	if !isRemote || !g.guardsPeers() {
		return nil
	}
	err := g.judgePeer(ctx, ip)
	if ctx.Err() == nil {
		g.noteVerdict(transport.Caller(ctx), ip, err == nil)
	}
	return err
}

func (g *Guard) judgePeer(ctx context.Context, ip netip.Addr) error {
	if g.admitsPeer(ctx, ip) {
		return nil
	}
	refusal := status.Error(codes.Unavailable, g.explainToPeer(ip))
	if g.peers.stands(ip) {
		return refusal
	}
	if g.awaitPeer(ctx, ip, func() bool { return g.admitsPeer(ctx, ip) }) {
		return nil
	}
	return g.refuse(ctx, ip, &g.peers, refusal)
}

// guardsPeers reports whether the peer port is only for the cluster's machines. Without --join, its operator has chosen
// where to listen. The guard then only keeps the port from being a way around the passwords, and must refuse no member.
func (g *Guard) guardsPeers() bool {
	if g.Settings.RequiresPeerCerts() {
		return false
	}
	return g.Settings.Joins() || (g.Cluster.AllConfirmCalls() && g.HasUsers())
}

// admitsPeer reports whether the present findings admit a call.
func (g *Guard) admitsPeer(call context.Context, ip netip.Addr) bool {
	// A member that has returned to etcd or to an earlier release must be admitted before it can publish this.
	return g.isMachineCalling(call, ip) || (!g.Settings.Joins() && g.dialback.meetsMemberWithoutPasses())
}

// isMachineCalling reports whether a call is known to come from one of the cluster's machines.
func (g *Guard) isMachineCalling(call context.Context, ip netip.Addr) bool {
	return g.own.has(ip) || g.dialback.confirms(call, ip)
}

// awaitPeer looks the names up again, and then calls back. It reports whether isAdmitted becomes true.
func (g *Guard) awaitPeer(ctx context.Context, ip netip.Addr, isAdmitted func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	return g.own.await(ctx, ip) || g.dialback.await(ctx, isAdmitted)
}

// MayJoin reports whether a machine that asks for it may become a member. The caller has checked its secret, if the
// cluster has one. Unlike CheckPeer, MayJoin also applies without users, where a policy can admit machines.
func (g *Guard) MayJoin(ctx context.Context, address string) bool {
	ip, isRemote := remote(address)
	if !isRemote || g.Settings.JoinTokenFile != "" || g.Settings.RequiresPeerCerts() {
		return true
	}
	return g.awaitPeer(ctx, ip, func() bool { return g.isMachineCalling(ctx, ip) })
}

func (g *Guard) explainToPeer(ip netip.Addr) string {
	flag := "--initial-cluster"
	if g.Settings.Joins() {
		flag = "--join"
	}
	return fmt.Sprintf("%s is neither in %s %s, and no member confirms its calls: if a member has moved there, "+
		"correct its peer URL with `member update`; if that needs a quorum, or if it has joined while the refusing "+
		"member was down, add it to %[2]s there; otherwise, check that the refusing member reaches its peer URL",
		ip, flag, phrases.UnknownCaller)
}

// refusedMember is the last refused call in the name of a member.
type refusedMember struct {
	from netip.Addr
	at   time.Time
}

// noteVerdict records the verdict on a call, if the call names a member as its sender.
func (g *Guard) noteVerdict(id uint64, ip netip.Addr, isAdmitted bool) {
	if _, isListed := g.Cluster.Member(id); !isListed {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !isAdmitted {
		g.mu.refused[id] = refusedMember{from: ip, at: time.Now()}
	} else if g.mu.refused[id].from == ip {
		delete(g.mu.refused, id)
	}
}

// refusedAddress returns the address from which a member is trying in vain to connect, if it is.
func (g *Guard) refusedAddress(id uint64) (ip netip.Addr, isRefused bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.mu.refused[id]
	return last.from, time.Since(last.at) < g.Settings.ElectionTimeout+2*callPatience
}

// PeerRefusals has a line for each member that this one refuses, and for each one that refuses this member. Both sides
// of a refusal return the same line.
func (g *Guard) PeerRefusals() (lines []string) {
	self, _ := g.Cluster.Member(g.ID)
	for _, other := range g.Cluster.Members() {
		if ip, isRefused := g.refusedAddress(other.ID); isRefused && other.ID != g.ID {
			lines = append(lines, describeRefusal(self, other, g.explainToPeer(ip)))
		}
		if reason := g.Transport.Unrecognized(other.ID); reason != "" {
			lines = append(lines, describeRefusal(other, self, reason))
		}
	}
	return lines
}

func describeRefusal(refusing, refused membership.Member, reason string) string {
	name := func(m membership.Member) string { return cmp.Or(m.Name, identity.Hex(m.ID)) }
	return fmt.Sprintf("%s refuses calls in the name of %s, whose peer URL is %s, because %s",
		name(refusing), name(refused), strings.Join(refused.PeerURLs, ","), reason)
}
