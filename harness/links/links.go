// Package links connects member processes on one machine by links that can be cut, delayed, limited in bandwidth and
// measured:
//
//	n := links.New()
//	defer n.Close()
//	address, err := n.Join("m1", "127.0.0.1:2380", func() int { return process.Pid }) // what m1 advertises as its peer URL
//	n.Limit("m1", 25<<20)
package links

import (
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// Network connects member processes over loopback. Each member advertises a port of the network as its peer URL. The
// network accepts connections on that port and forwards them to the address that the member listens on.
//
// While a link is cut, delayed or limited, the network must know which member has opened a connection. It looks up the
// process at the other end, which takes seconds on some systems. Until the lookup has finished, the connection carries
// no data; see [Network.Prepare]. If it outlasts a member's dial timeout, no new connection opens during a fault.
type Network struct {
	done chan struct{}
	work sync.WaitGroup
	// diagnosed is set once the kernel's socket diagnostics have found a socket; see inodeOf.
	diagnosed atomic.Bool
	// lookUp is the method owners, except in tests.
	lookUp func(pids []int) (ownerFunc, error)

	mu struct {
		sync.Mutex
		closed    bool
		listeners []net.Listener
		conns     map[net.Conn]*dialer  // nil for those that the network has opened
		pids      map[string]func() int // process IDs of the members by name; 0 while a member is not running
		cut       map[direction]bool
		delay     map[direction]time.Duration
		narrow    map[string]*width // limited links, by member name
		changed   chan struct{}     // closed and replaced when cuts may have been removed
	}
}

// width limits the bandwidth of a member's link, separately for each direction.
type width struct {
	bytesPerSecond int64
	in, out        time.Time // the time at which all data so far will have passed the link
	received       int64     // bytes
}

// direction is the path of data from one member to another.
type direction struct{ from, to string }

// route returns the direction of one half of a connection, if it is known; see memberOf.
type route func() (d direction, known bool)

// New returns a network without members.
func New() *Network {
	n := &Network{done: make(chan struct{})}
	n.mu.conns, n.mu.pids = map[net.Conn]*dialer{}, map[string]func() int{}
	n.mu.cut, n.mu.delay = map[direction]bool{}, map[direction]time.Duration{}
	n.mu.narrow, n.mu.changed = map[string]*width{}, make(chan struct{})
	n.lookUp = n.owners
	return n
}

// Join adds a member to the network. It opens a port, forwards connections on it to the member's own address, target,
// and returns the address of the port. The function pid returns the member's process ID, or 0 while the member is not
// running.
func (n *Network) Join(name, target string, pid func() int) (address string, err error) {
	return n.JoinAt("127.0.0.1:0", name, target, pid)
}

// JoinAt is like Join, but listens on the given address.
func (n *Network) JoinAt(listen, name, target string, pid func() int) (address string, err error) {
	l, err := tcpport.Listen("tcp4", listen)
	if err != nil {
		return "", err
	}
	n.mu.Lock()
	n.mu.listeners = append(n.mu.listeners, l)
	n.mu.pids[name] = pid
	n.mu.Unlock()
	n.work.Go(func() {
		for {
			conn, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // for example, too many open files
				if !n.wait(acceptPause) {
					return
				}
				continue
			}
			n.work.Go(func() { n.carry(conn, name, target) })
		}
	})
	return l.Addr().String(), nil
}

// Partition cuts both directions between one member and each of the others. Data is held back, as if packets were lost,
// until Heal or Isolate is called.
func (n *Network) Partition(one string, others ...string) {
	for _, other := range others {
		n.Drop(one, other)
		n.Drop(other, one)
	}
}

// Isolate cuts each of the given members off from all other members, and removes all other cuts.
func (n *Network) Isolate(members ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.mu.cut)
	for _, one := range members {
		for other := range n.mu.pids {
			n.mu.cut[direction{one, other}], n.mu.cut[direction{other, one}] = true, true
		}
	}
	n.recheck()
}

// Drop cuts the connection from one member to another, in this direction only.
func (n *Network) Drop(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.cut[direction{from, to}] = true
}

// Slow delays data between two members, in both directions.
func (n *Network) Slow(a, b string, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.delay[direction{a, b}], n.mu.delay[direction{b, a}] = delay, delay
	maps.DeleteFunc(n.mu.delay, func(_ direction, d time.Duration) bool { return d == 0 })
}

// Limit limits the bandwidth of a member's link in each direction. 0 removes the limit.
func (n *Network) Limit(member string, bytesPerSecond int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.mu.narrow, member)
	if bytesPerSecond > 0 {
		n.mu.narrow[member] = &width{bytesPerSecond: bytesPerSecond}
	}
}

// Received returns how many bytes a member has received from the others since Limit was last called for it, or 0 if its
// link is not limited.
func (n *Network) Received(member string) (bytes int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if w := n.mu.narrow[member]; w != nil {
		return w.received
	}
	return 0
}

// Heal removes all cuts and delays, and delivers the data that was held back.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.mu.cut)
	clear(n.mu.delay)
	n.recheck()
}

// recheck wakes all connections that are blocked by a cut, so that they check whether the cut still exists. The caller
// holds the lock.
func (n *Network) recheck() {
	close(n.mu.changed)
	n.mu.changed = make(chan struct{})
}

func (n *Network) Close() {
	n.mu.Lock()
	n.mu.closed = true
	for _, l := range n.mu.listeners {
		l.Close()
	}
	for c := range n.mu.conns {
		c.Close()
	}
	n.mu.Unlock()
	close(n.done)
	n.work.Wait()
}

const socketBytes = 256 << 10

// track registers a connection, so that Close closes it. If the network is already closed, track closes the connection
// and returns false.
func (n *Network) track(c net.Conn, from *dialer) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.closed {
		c.Close()
		return false
	}
	n.mu.conns[c] = from
	return true
}

func (n *Network) end(c net.Conn) {
	c.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.mu.conns, c)
}

// carry forwards one connection to the member that listens on target.
func (n *Network) carry(conn net.Conn, name, target string) {
	from := &dialer{conn: conn}
	if !n.track(conn, from) {
		return
	}
	defer n.end(conn)
	if !n.runs(name) {
		return // the member that opened the connection will try again soon
	}
	there := func() (direction, bool) {
		other, known := n.memberOf(from)
		return direction{other, name}, known
	}
	back := func() (direction, bool) {
		other, known := n.memberOf(from)
		return direction{name, other}, known
	}
	expired := time.After(openTimeout)
	if !n.pass(there, expired) || !n.pass(back, expired) { // opening a connection needs both directions
		return
	}
	member, err := net.Dial("tcp4", target)
	if err != nil || !n.track(member, nil) {
		return
	}
	defer n.end(member)
	for _, c := range []net.Conn{conn, member} {
		// Keep the socket buffers small, so that they do not hold more data than a real link would.
		_ = c.(*net.TCPConn).SetReadBuffer(socketBytes)
		_ = c.(*net.TCPConn).SetWriteBuffer(socketBytes)
	}
	var both sync.WaitGroup
	both.Go(func() { n.pump(member, conn, there) })
	both.Go(func() { n.pump(conn, member, back) })
	both.Wait()
}

// pump copies data in one direction until either end closes, and then closes both.
func (n *Network) pump(to, from net.Conn, between route) {
	defer to.Close()
	defer from.Close()
	buf := make([]byte, 64<<10)
	for {
		count, err := from.Read(buf)
		if err != nil || !n.pass(between, nil) || !n.wait(n.transferTime(between, count)) {
			return
		}
		if _, err := to.Write(buf[:count]); err != nil {
			return
		}
	}
}

// oversleep is how late a sleep may end on a busy machine.
const oversleep = 20 * time.Millisecond

// transferTime returns how long it takes to send count bytes over the slower of the two members' links. If the
// receiver's link is limited, transferTime also counts the bytes for the method Received.
func (n *Network) transferTime(between route, count int) time.Duration {
	if !n.narrowed() {
		return 0
	}
	d, _ := between() // pass has refused an unknown direction
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	over := now
	advance := func(at *time.Time, bytesPerSecond int64) {
		// A sleep that ends late leaves the link idle. Let the link make up for this idle time, but for no more than
		// oversleep, so that the average bandwidth is right.
		if late := now.Add(-oversleep); at.Before(late) {
			*at = late
		}
		*at = at.Add(time.Duration(count) * time.Second / time.Duration(bytesPerSecond))
		if at.After(over) {
			over = *at
		}
	}
	if w := n.mu.narrow[d.from]; w != nil {
		advance(&w.out, w.bytesPerSecond)
	}
	if w := n.mu.narrow[d.to]; w != nil {
		w.received += int64(count)
		advance(&w.in, w.bytesPerSecond)
	}
	return over.Sub(now)
}

// wait sleeps for d. It returns false if the network is closed in the meantime.
func (n *Network) wait(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	select {
	case <-time.After(d):
		return true
	case <-n.done:
		return false
	}
}

const (
	// openTimeout is how long a new connection waits for the end of a cut before it is closed. Members give up earlier,
	// and then try again with a new connection.
	openTimeout = 15 * time.Second
	// acceptPause is the pause after a failure to accept a connection.
	acceptPause = 100 * time.Millisecond
)

// pass blocks while the direction is cut, and then waits for the delay of the direction. It returns false if the
// network is closed, if the direction is unknown, or if the channel expired delivers a value during the cut.
func (n *Network) pass(between route, expired <-chan time.Time) bool {
	for {
		if !n.faulty() {
			return true
		}
		d, known := between()
		if !known {
			return false
		}
		n.mu.Lock()
		cut, delay, changed := n.mu.cut[d], n.mu.delay[d], n.mu.changed
		n.mu.Unlock()
		if !cut && delay == 0 {
			return true
		}
		if cut {
			select {
			case <-changed:
				continue
			case <-expired:
				return false
			case <-n.done:
				return false
			}
		}
		return n.wait(delay)
	}
}

// faulty reports whether any link is cut, delayed or limited.
func (n *Network) faulty() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.mu.cut)+len(n.mu.delay)+len(n.mu.narrow) > 0
}

// narrowed reports whether any link is limited in bandwidth.
func (n *Network) narrowed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.mu.narrow) > 0
}

func (n *Network) runs(member string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.pids[member]() != 0
}
