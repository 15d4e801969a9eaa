package transport

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
)

// mostHints limits the number of a peer's URLs that are not from the member list.
const mostHints = 8

// route chooses the URL at which a peer is dialled. This member's list of members may be stale. If the leader moved while this member was
// down, this member must answer the leader at the new URL before it can apply the log entry that contains this URL. So a route also has
// hints: the URLs that the peer sends when it opens a stream to this member, and the URLs that were previously in the member list.
//
// If a URL cannot be dialled, the next one is tried. A URL is kept only if the peer has accepted a stream at it. A connection alone proves too
// little: a member that has changed to https still accepts connections at its http URL, but understands nothing on them.
type route struct {
	mu struct {
		sync.Mutex
		listed []string // from the member list; never empty
		hints  []string // none of them is in listed
		first  string   // the URL to dial next; if it is not in the lists, listed[0] is dialled
		// conn is the newest connection. It was dialled at one URL, and may have been redirected to another one, via.
		conn         net.Conn
		dialled, via string
		// unproven is the URL of the newest connection, until the peer has accepted a stream.
		unproven string
	}
}

func newRoute(listed []string) *route {
	r := &route{}
	r.mu.listed = listed
	return r
}

// urls returns all URLs, beginning with the one to dial next.
func (r *route) urls() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.urlsLocked()
}

func (r *route) urlsLocked() []string {
	all := slices.Concat(r.mu.listed, r.mu.hints)
	if i := slices.Index(all, r.mu.first); i > 0 {
		all = slices.Concat(all[i:], all[:i])
	}
	return all
}

// isListed reports whether the member list contains exactly these URLs.
func (r *route) isListed(urls []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Equal(r.mu.listed, urls)
}

// list sets the URLs from the member list. The peer may not have moved to them yet, so the connection stays open until it breaks, and the
// previous URLs become hints.
func (r *route) list(urls []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.mu.listed
	r.mu.listed, r.mu.first, r.mu.unproven = urls, "", ""
	r.hintLocked(before)
}

// hint adds URLs at which the peer may be reachable.
func (r *route) hint(urls []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hintLocked(urls)
}

func (r *route) hintLocked(urls []string) {
	var hints []string
	for _, u := range slices.Concat(urls, r.mu.hints) {
		if !slices.Contains(r.mu.listed, u) && !slices.Contains(hints, u) && len(hints) < mostHints {
			hints = append(hints, u)
		}
	}
	r.mu.hints = hints
}

// dial tries the URLs in turn until one answers or ctx ends. The next call begins with the URL that worked, or with the one after those
// that failed. Besides the connection, connect returns the URL that it actually reached.
func (r *route) dial(ctx context.Context, connect func(ctx context.Context, url string) (net.Conn, string, error)) (net.Conn, error) {
	r.mu.Lock()
	if r.mu.unproven != "" {
		r.skipLocked(r.mu.unproven)
	}
	r.mu.Unlock()
	var errs []error
	for _, url := range r.urls() {
		conn, via, err := connect(ctx, url)
		r.mu.Lock()
		if err == nil {
			r.mu.conn, r.mu.dialled, r.mu.via, r.mu.first, r.mu.unproven = conn, url, via, url, url
			r.mu.Unlock()
			return conn, nil
		}
		r.skipLocked(url)
		r.mu.Unlock()
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// skipLocked is called when a URL has not worked. The URL after it is then dialled next.
func (r *route) skipLocked(url string) {
	all := slices.Concat(r.mu.listed, r.mu.hints)
	r.mu.first, r.mu.unproven = all[(slices.Index(all, url)+1)%len(all)], ""
}

// arrived is called when the peer has accepted a stream. It drops the hints if the member list contains the URL in use.
func (r *route) arrived() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.unproven = ""
	if slices.Contains(r.mu.listed, r.mu.via) {
		r.mu.hints = nil
	}
}

// leave is called when the connection has reached a member other than the peer. It closes the connection, so that the next URL is dialled,
// and returns true. If there is no other URL, it does nothing and returns false.
func (r *route) leave() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.conn == nil || slices.Equal(slices.Concat(r.mu.listed, r.mu.hints), []string{r.mu.via}) {
		return false
	}
	r.skipLocked(r.mu.dialled)
	r.mu.hints = slices.DeleteFunc(r.mu.hints, func(u string) bool { return u == r.mu.via })
	r.mu.conn.Close()
	return true
}
