package hostnames

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// nameServer gives the same answer for all names.
type nameServer struct {
	delay     time.Duration
	addresses string
	err       error
}

func (n *nameServer) LookupNetIP(ctx context.Context, _, _ string) (ips []netip.Addr, err error) {
	if err := routine.Sleep(ctx, n.delay); err != nil {
		return nil, err
	}
	for text := range strings.FieldsSeq(n.addresses) {
		ips = append(ips, netip.MustParseAddr(text))
	}
	return ips, n.err
}

func TestDial(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const slow, silent = 5 * time.Second, "192.0.2.9"
		server := &nameServer{}
		c := NewCache(server)
		defer c.Close()
		for _, step := range []struct {
			name   string
			server nameServer
			want   string
		}{
			{"the first look-up is too slow", nameServer{slow, "192.0.2.1", nil}, ""},
			{"but its result is used later", nameServer{slow, "192.0.2.2", nil}, "192.0.2.1:1"},
			{"the name server fails", nameServer{0, "", &net.DNSError{IsTemporary: true}}, "192.0.2.2:1"},
			{"a fast answer counts at once", nameServer{time.Millisecond, "192.0.2.3", nil}, "192.0.2.3:1"},
			{"one address is silent", nameServer{0, silent + " 192.0.2.4", nil}, "192.0.2.4:1"},
			{"the name is gone", nameServer{0, "", &net.DNSError{IsNotFound: true}}, ""},
		} {
			*server = step.server
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			reached := ""
			_, err := c.Dial(ctx, "m2:1", func(ctx context.Context, address string) (net.Conn, error) {
				if address == silent+":1" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				reached = address
				return &connection{}, nil
			})
			if cancel(); reached != step.want || (err == nil) != (step.want != "") {
				t.Errorf("%s: reached %q with %v, want %q", step.name, reached, err, step.want)
			}
			c.lookups.Wait()
		}
	})
}

// connection records whether it was closed.
type connection struct {
	net.Conn
	isClosed bool
}

func (c *connection) Close() error {
	c.isClosed = true
	return nil
}

// The last digit of an address says how it behaves.
func TestDialSeveralAddresses(t *testing.T) {
	const accepts, drops, refuses, slow = '1', '2', '3', '4'
	errRefused := errors.New("refused")
	for _, test := range []struct {
		name, addresses, want string
		took                  time.Duration
	}{
		{"the first one answers", "2001:db8::1 192.0.2.1", "2001:db8::1", 0},
		{"IPv6 is dropped", "2001:db8::2 2001:db8::12 2001:db8::22 192.0.2.1", "192.0.2.1", headStart},
		{"IPv4 is dropped", "::ffff:192.0.2.2 192.0.2.12 2001:db8::1", "2001:db8::1", headStart},
		{"a refusal costs no time", "2001:db8::3 192.0.2.3 192.0.2.1", "192.0.2.1", 0},
		{"a slow one has all the time", "192.0.2.4 192.0.2.2 192.0.2.12", "192.0.2.4", time.Second},
		{"two succeed", "192.0.2.4 192.0.2.1", "192.0.2.1", time.Second},
		{"the member has stopped", "2001:db8::2 192.0.2.3", "", 2 * time.Second},
	} {
		virtual.Test(t, func(t *testing.T) {
			c := NewCache(&nameServer{addresses: test.addresses})
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			var opened sync.Map
			began := time.Now()
			got, err := c.Dial(ctx, "m2:1", func(ctx context.Context, address string) (net.Conn, error) {
				host, _, _ := split(address)
				switch host[len(host)-1] {
				case drops:
					<-ctx.Done()
					return nil, ctx.Err()
				case refuses:
					return nil, errRefused
				case slow:
					time.Sleep(time.Second)
				case accepts:
				}
				conn := &connection{}
				opened.Store(host, conn)
				return conn, nil
			})
			if took := time.Since(began); took != test.took || (err == errRefused) != (test.want == "") {
				t.Errorf("%s: the result is %v after %v", test.name, err, took)
			}
			for host, conn := range opened.Range {
				if isWanted := host == test.want; (conn == got) != isWanted || conn.(*connection).isClosed == isWanted {
					t.Errorf("%s: the connection to %s is %+v", test.name, host, conn)
				}
			}
		})
	}
}

func TestSameURLs(t *testing.T) {
	server := &nameServer{addresses: "2001:db8::1 ::ffff:192.0.2.1"}
	for list, want := range map[string]bool{
		"http://m1:1":                    true,
		"http://192.0.2.1:1":             true,
		"http://[2001:db8::1]:1":         true,
		"http://192.0.2.2:1":             false,
		"http://192.0.2.1:2":             false,
		"https://192.0.2.1:1":            false,
		"http://m1:1 http://192.0.2.2:1": false,
		"":                               false,
	} {
		if got := SameURLs(t.Context(), server, []string{"http://m1:1"}, strings.Fields(list)); got != want {
			t.Errorf("%q: got %v", list, got)
		}
	}
}
