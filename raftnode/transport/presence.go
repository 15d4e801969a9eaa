package transport

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// This file says what is at the address of a peer that does not accept this member's streams.

// AwaitAttempts blocks until the first attempt to open a stream has ended for every peer, or until ctx ends.
// Config.Refused has then been called for the peers that have refused it.
func (t *Transport) AwaitAttempts(ctx context.Context) {
	t.mu.RLock()
	ids := slices.Sorted(maps.Keys(t.mu.peers))
	t.mu.RUnlock()
	for _, id := range ids {
		if p := t.peer(id); p != nil && routine.Await(ctx, p.attempted) != nil {
			return
		}
	}
}

// MeetsStranger reports whether the last attempt to reach a peer has found another member or cluster at its address.
func (t *Transport) MeetsStranger(id uint64) bool {
	p := t.peer(id)
	return p != nil && p.stranger.Load()
}

// HasStopped reports whether the process of a peer has ended, because IsClosed holds for all its addresses.
func (t *Transport) HasStopped(ctx context.Context, id uint64) bool {
	p := t.peer(id)
	return p != nil && p.activeSince().IsZero() &&
		!slices.ContainsFunc(p.route.urls(), func(u string) bool { return !t.IsClosed(ctx, u) })
}

// refusedOnWindows is WSAECONNREFUSED.
const refusedOnWindows = syscall.Errno(10061)

// IsClosed reports whether the machine at a peer URL says that nothing listens there. It is false for a machine that
// does not answer, which may only be cut off.
func (t *Transport) IsClosed(ctx context.Context, peerURL string) bool {
	u, err := url.Parse(peerURL)
	if err != nil {
		return false
	}
	network, address := identity.Address(u)
	if network == "unix" {
		address = "unix:" + address
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := t.config.Dial(ctx, address)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, refusedOnWindows) || errors.Is(err, syscall.ENOENT)
}

// AwaitNames blocks until the host names of all peers have been looked up once, or until ctx ends.
func (t *Transport) AwaitNames(ctx context.Context) {
	var urls []string
	t.mu.RLock()
	for _, p := range t.mu.peers {
		urls = append(urls, p.route.urls()...)
	}
	t.mu.RUnlock()
	t.awaitNames(ctx, urls...)
}

func (t *Transport) awaitNames(ctx context.Context, urls ...string) {
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil && t.config.AwaitName != nil {
			if network, address := identity.Address(u); network == "tcp" {
				t.config.AwaitName(ctx, address)
			}
		}
	}
}

// WithTimeout is context.WithTimeout for a call on a new connection to peer URLs. Slow name servers must not make a
// member look dead. So it first blocks until the names are looked up, and adds time for the look-ups of a TLS handshake.
func (t *Transport) WithTimeout(ctx context.Context, d time.Duration, urls ...string,
) (context.Context, context.CancelFunc) {
	t.awaitNames(ctx, urls...)
	if slices.ContainsFunc(urls, isSecure) {
		d += secureTimeout
	}
	return context.WithTimeout(ctx, d)
}
