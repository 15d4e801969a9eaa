package responder

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/url"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// FollowAddresses keeps the addresses of the members up to date until ctx ends. Members may get new addresses while
// they are stopped or running. If a member does not answer at its address in the member list, the machines in --join
// are asked who they are. This works without a majority, so all members can move at once. When this member itself has
// moved, it corrects its entry in the member list.
func (m *Responder) FollowAddresses(ctx context.Context) {
	search := searchInterval
	for {
		pause := checkInterval
		if m.check(ctx) {
			search = searchInterval
		} else {
			pause, search = search, min(2*search, checkInterval)
		}
		if routine.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// check returns true if this member and all others can be reached at their addresses in the member list.
func (m *Responder) check(ctx context.Context) bool {
	listed := m.Self.Config.PeerURLs()
	if own, found := m.Self.Cluster.Member(m.Self.ID); found {
		listed = own.PeerURLs
	}
	urls := listed
	known := true
	if m.Self.Config.HasFixedPeerURLs() {
		urls = m.Self.Config.PeerURLs()
	} else {
		isInternal := func(u string) bool { return !m.Self.Config.ReachesFromOutside(u) }
		known = m.isSelf(ctx, slices.DeleteFunc(slices.Clone(listed), isInternal))
	}
	others := m.isReady() && m.hasLeader() && m.reachesOthers() // without a leader, it may not know all others
	if !known || !others {
		if found := m.search(ctx, listed); !known {
			urls = found
		}
	}
	if len(urls) == 0 {
		return false
	}
	if m.setPeerURLs(urls) {
		m.search(ctx, listed) // the questions tell the others the new address
	}
	if !m.isReady() {
		return false
	}
	if !identity.Match(urls, listed) && !m.move(ctx, listed, urls) {
		return false
	}
	return others
}

func (m *Responder) reachesOthers() bool {
	return !slices.ContainsFunc(m.Self.Cluster.Members(), func(one membership.Member) bool {
		return one.ID != m.Self.ID && m.Self.Transport.ActiveSince(one.ID).IsZero()
	})
}

// move corrects the addresses of this member in the member list.
func (m *Responder) move(ctx context.Context, before, peerURLs []string) bool {
	clientURLs := m.Self.Config.ClientURLs()
	u, err := url.Parse(peerURLs[0])
	if err != nil {
		return false
	}
	if !m.Self.Config.HasFixedClientURLs() {
		clientURLs = config.URLStrings(m.Self.Config.ClientURLsAt(u.Hostname()))
	}
	err = m.publishAddresses(ctx, peerURLs, clientURLs)
	// If the new address is still listed for another member, that member may be waiting for the previous address of
	// this one. So replace it by an address that leads nowhere. The others then find this member like any other that
	// has moved.
	interim := []string{m.urlOf(net.JoinHostPort(identity.Hex(m.Self.ID)+".invalid", u.Port()))}
	if errors.Is(err, membership.ErrPeerURLExists) && !identity.Match(before, interim) {
		err = errors.Join(err, m.publishAddresses(ctx, interim, clientURLs))
	}
	if err != nil {
		m.Self.Logger.Warn("cannot correct the addresses of this member in the member list yet",
			zap.Strings("peer-urls", peerURLs), zap.Error(err))
		return false
	}
	m.Self.Logger.Info("this member has moved, and has corrected its addresses in the member list",
		zap.Strings("before", before),
		zap.Strings("peer-urls", peerURLs), zap.Strings("client-urls", clientURLs))
	return true
}

// setPeerURLs returns true if the URLs have changed.
func (m *Responder) setPeerURLs(urls []string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if identity.Match(m.mu.peerURLs, urls) {
		return false
	}
	m.mu.peerURLs = urls
	m.Self.Transport.Move(urls)
	return true
}

// isSelf reports whether this process answers at one of the URLs.
func (m *Responder) isSelf(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool {
		a := m.ask(ctx, u, false)
		return a != nil && a.From.Run == m.run
	})
}

// search tells the transport where the other members are. It returns the URL at which this member reaches itself, or
// nil if it finds none.
func (m *Responder) search(ctx context.Context, listed []string) (own []string) {
	answers := m.askEverybody(ctx, false)
	host := ""
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a == nil:
		case a.From.Run == m.run:
			own = []string{u}
		case m.isSameCluster(a):
			m.Self.Transport.Hint(a.From.MemberId, []string{u})
			host = a.YourHost
		}
	}
	if own != nil || host == "" {
		return own
	}
	at, err := url.Parse(listed[0])
	if err != nil {
		return nil
	}
	// The two ports differ behind a NAT, and after a change of the flags.
	for _, port := range []string{at.Port(), m.Self.Config.ListenPeerURLs[0].Port()} {
		seen := m.urlOf(net.JoinHostPort(host, port))
		if m.isSelf(ctx, []string{seen}) {
			return []string{seen}
		}
	}
	return nil
}

// publishAddresses changes the addresses of this member in the member list.
func (m *Responder) publishAddresses(ctx context.Context, peerURLs, clientURLs []string) error {
	ctx, cancel := context.WithTimeout(ctx, m.Self.Config.RequestTimeout())
	defer cancel()
	if _, err := m.Members.Update(ctx, m.Self.ID, peerURLs); err != nil {
		return err
	}
	m.Publication.Moved.Store(&clientURLs)
	return m.Publication.Propose(ctx)
}
