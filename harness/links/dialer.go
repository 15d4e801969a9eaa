package links

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
)

// ownerFunc returns the process that has the other end of a connection. It may return 0 for a process that was not
// asked for. known is false if the system does not show that end, usually because it has been closed.
type ownerFunc func(net.Conn) (pid int, known bool)

// dialer is the program that has opened a connection. Only the operating system can tell which member that is.
type dialer struct {
	conn net.Conn

	once  sync.Once
	name  string // "" if the program is not a member; cuts and delays then do not affect it
	known bool
}

// memberOf returns the name of the member that has opened a connection. The first call blocks while it asks the system.
// If known is false, the connection may be one that is cut, so none of its data may pass.
func (n *Network) memberOf(d *dialer) (name string, known bool) {
	d.once.Do(func() {
		members := n.running()
		if owner, err := n.lookUp(slices.Collect(maps.Keys(members))); err == nil {
			pid, known := owner(d.conn)
			d.name, d.known = members[pid], known
		}
	})
	return d.name, d.known
}

// Prepare identifies the members at all open connections at once, while their data still flows. Call it before a cut,
// a delay or a limit: each connection would otherwise stall for a lookup of its own. An error means that this machine
// cannot tell the members apart, so that such a fault would hit all links or none.
func (n *Network) Prepare() error {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	out, err := net.Dial("tcp4", l.Addr().String())
	if err != nil {
		return err
	}
	defer out.Close()
	probe, err := l.Accept()
	if err != nil {
		return err
	}
	defer probe.Close()

	n.mu.Lock()
	dialers := slices.Collect(maps.Values(n.mu.conns))
	n.mu.Unlock()
	members := n.running()
	owner, err := n.lookUp(append(slices.Collect(maps.Keys(members)), os.Getpid()))
	if err != nil {
		return err
	}
	if pid, _ := owner(probe); pid != os.Getpid() {
		return errors.New("the system does not show which process has opened a connection")
	}
	return identify(dialers, members, owner)
}

// identify names the dialers that are members. It returns an error if another process seems to dial for a member.
func identify(dialers []*dialer, members map[int]string, owner ownerFunc) error {
	silent, strangers := maps.Clone(members), false
	for _, d := range dialers {
		if d == nil {
			continue
		}
		switch pid, known := owner(d.conn); {
		case members[pid] != "":
			d.once.Do(func() { d.name, d.known = members[pid], true })
			delete(silent, pid)
		case known && pid != os.Getpid():
			strangers = true
		}
	}
	if names := slices.Sorted(maps.Values(silent)); strangers && len(names) > 0 {
		return fmt.Errorf("another process seems to open the connections of %s "+
			"(a script must start its server with exec)", names[0])
	}
	return nil
}
