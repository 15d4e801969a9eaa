package hostnames

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"
)

// headStart is how long an attempt to connect runs before the next one begins. Go's dialer waits as long for IPv6.
const headStart = 300 * time.Millisecond

// DialFunc connects to "host:port" or "unix:path". It returns when ctx ends.
type DialFunc = func(ctx context.Context, address string) (net.Conn, error)

// Dial calls dial with the IP addresses of a host, and returns the first connection. A firewall may drop the packets to
// some addresses, so the attempts overlap, and IPv4 and IPv6 take turns, as in RFC 8305. If all attempts fail, Dial
// returns the earliest error, because a refusal says more than a timeout.
func (c *Cache) Dial(ctx context.Context, address string, dial DialFunc) (net.Conn, error) {
	host, port, isName := split(address)
	if !isName {
		return dial(ctx, address)
	}
	ips, err := c.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	return race(ctx, alternate(ips, port), dial)
}

// alternate returns the addresses with a port. The two families take turns, beginning with that of the first address.
func alternate(ips []netip.Addr, port string) (addresses []string) {
	var preferred, others []string
	for _, ip := range ips {
		address := net.JoinHostPort(ip.Unmap().String(), port)
		if ip.Unmap().Is4() == ips[0].Unmap().Is4() {
			preferred = append(preferred, address)
		} else {
			others = append(others, address)
		}
	}
	for i := range ips {
		if i < len(preferred) {
			addresses = append(addresses, preferred[i])
		}
		if i < len(others) {
			addresses = append(addresses, others[i])
		}
	}
	return addresses
}

// race dials the next address whenever an attempt has failed or has had its head start. It returns when all attempts
// have ended, and closes the connections that were too late.
func race(ctx context.Context, addresses []string, dial DialFunc) (winner net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome)
	for running := 0; running > 0 || len(addresses) > 0; {
		if len(addresses) > 0 {
			go func(address string) {
				conn, err := dial(ctx, address)
				outcomes <- outcome{conn, err}
			}(addresses[0])
			addresses = addresses[1:]
			running++
		}
		var next <-chan time.Time
		if len(addresses) > 0 {
			next = time.After(headStart)
		}
		select {
		case <-next:
		case o := <-outcomes:
			running--
			switch {
			case o.err != nil:
				err = cmp.Or(err, o.err)
			case winner != nil:
				o.conn.Close()
			default:
				winner = o.conn
				addresses = nil
				cancel()
			}
		}
	}
	if winner != nil {
		return winner, nil
	}
	return nil, err
}
