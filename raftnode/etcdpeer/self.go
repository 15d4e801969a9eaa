package etcdpeer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// Names of headers. IDs in them are hexadecimal.
const (
	headerFrom       = "X-Server-From"
	headerVersion    = "X-Server-Version"
	headerMinVersion = "X-Min-Cluster-Version"
	headerCluster    = "X-Etcd-Cluster-Id"
	headerTo         = "X-Raft-To"
	headerPeerURLs   = "X-Peerurls"
)

// minVersion is the oldest version of etcd whose members can be in a cluster with this program. Earlier versions panic when they read log
// entries that later versions write.
const minVersion = "3.5.0"

// idleTimeout is the time after which a connection is closed if nothing could be read or written. The interval between link heartbeats is a
// third of this time.
const idleTimeout = 5 * time.Second

// Errors with which another member refuses this one.
var (
	// ErrRemoved means that this member was removed from the cluster and has to stop.
	ErrRemoved = errors.New("the member has been permanently removed from the cluster")
	// ErrRefused is the class of all other refusals: a different cluster or member, or an incompatible version.
	ErrRefused = errors.New("etcdpeer: refused")
)

// Self describes this member to others, and connects to them.
type Self struct {
	ID, ClusterID uint64
	// Version is the version of etcd with the same behavior as this program, such as 3.7.3.
	Version string
	// URLs returns the peer URLs of this member, which may change.
	URLs func() []string
	// Dial connects to a peer URL for HTTP/1.1. It performs the TLS handshake if the URL requires TLS.
	Dial func(ctx context.Context, peerURL string) (net.Conn, error)
}

// identify sets the headers of a raft request to another member.
func (s *Self) identify(h http.Header, to uint64) {
	h.Set(headerFrom, identity.Hex(s.ID))
	h.Set(headerVersion, s.Version)
	h.Set(headerMinVersion, minVersion)
	h.Set(headerCluster, identity.Hex(s.ClusterID))
	h.Set(headerPeerURLs, strings.Join(s.URLs(), ","))
	h.Set(headerTo, identity.Hex(to))
}

// do sends a request to a member, at the first of its URLs that can be dialled. build creates the request; base is the start of the
// request's URL, such as "http://10.0.0.2:2380". idle limits the time for which the connection may be silent; 0 means no limit. The caller
// closes the body of the response.
func (s *Self) do(ctx context.Context, urls []string, idle time.Duration, build func(base string) (*http.Request, error),
) (*http.Response, error) {
	var errs []error
	for _, peer := range urls {
		conn, err := s.Dial(ctx, peer)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		// The connection already uses TLS if it is required, so the client gets an http URL.
		host := "localhost"
		if u, err := url.Parse(peer); err == nil && u.Host != "" {
			host = u.Host
		}
		r, err := build((&url.URL{Scheme: "http", Host: host}).String()) // escapes the % of an IPv6 zone
		if err != nil {
			conn.Close()
			return nil, err
		}
		client := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, DisableCompression: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				return &idleConn{Conn: conn, limit: idle}, nil
			},
		}}
		response, err := client.Do(r.WithContext(ctx))
		if err != nil {
			conn.Close()
		}
		return response, err
	}
	return nil, errors.Join(errs...)
}

// idleConn limits the time of each read and write. A limit of 0 means no limit.
type idleConn struct {
	net.Conn
	limit time.Duration
}

func (c *idleConn) Read(p []byte) (int, error) {
	if c.limit > 0 {
		_ = c.SetReadDeadline(time.Now().Add(c.limit)) // fails only on a closed connection, on which Read fails too
	}
	return c.Conn.Read(p)
}

func (c *idleConn) Write(p []byte) (int, error) {
	if c.limit > 0 {
		_ = c.SetWriteDeadline(time.Now().Add(c.limit))
	}
	return c.Conn.Write(p)
}

// refusal returns nil if a raft request was accepted. Otherwise it returns the error that the response stands for, and closes the body.
//
// The result is ErrRemoved only if a member says so: this member then stops. A proxy could answer with the same status code, but does not name the
// cluster. Members of etcd also answer a message with StatusForbidden if it is meant for another member.
func refusal(r *http.Response) error {
	if r.StatusCode == http.StatusOK || r.StatusCode == http.StatusNoContent {
		return nil
	}
	text := bodyText(r)
	switch {
	case r.StatusCode == http.StatusGone && r.Header.Get(headerCluster) != "":
		return ErrRemoved
	case r.StatusCode == http.StatusPreconditionFailed:
		if strings.Contains(text, "incompatible version") {
			text += ": members of etcd before " + minVersion + " have to be stopped before this one starts"
		}
		return fmt.Errorf("%w: %s", ErrRefused, text)
	}
	return fmt.Errorf("etcdpeer: %s: %s", r.Status, text)
}

// bodyText returns up to 4096 bytes of a response and closes the body.
func bodyText(r *http.Response) string {
	defer r.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(r.Body, 4096))
	return strings.TrimSpace(string(text))
}

// compatible reports whether this member can communicate with another one. own is the version of this member, and version is the version of
// the other member. minimum is the oldest version that the other member accepts.
func compatible(own, version, minimum string) bool {
	return !older(version, minVersion) && !older(own, minimum)
}

// older reports whether version a is older than b, by their major and minor numbers. An invalid version is older than any valid one.
func older(a, b string) bool {
	aMajor, aMinor := minorOf(a)
	bMajor, bMinor := minorOf(b)
	return aMajor < bMajor || aMajor == bMajor && aMinor < bMinor
}

func minorOf(version string) (major, minor int) {
	parts := strings.SplitN(version, ".", 3)
	if len(parts) < 2 {
		return 0, 0
	}
	major, _ = strconv.Atoi(parts[0])
	minor, _ = strconv.Atoi(parts[1])
	return major, minor
}
