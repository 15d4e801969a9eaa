package links

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A cut holds however long the system takes to name the dialer, and also if it names none.
func TestCutDoesNotDependOnTheLookup(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			pid           int
			known, passes bool
			err           error
		}{
			"cut member":    {pid: 1, known: true},
			"other member":  {pid: 2, known: true, passes: true},
			"other program": {known: true, passes: true},
			"closed socket": {},
			"failed lookup": {err: errors.New("no lsof")},
		} {
			n, from := New(), &dialer{}
			n.mu.pids["m1"], n.mu.pids["m2"] = func() int { return 1 }, func() int { return 2 }
			n.lookUp = func([]int) (ownerFunc, error) {
				time.Sleep(time.Minute)
				return func(net.Conn) (int, bool) { return c.pid, c.known }, c.err
			}
			n.Partition("m1", "m3")
			toM3 := func() (direction, bool) {
				member, known := n.memberOf(from)
				return direction{member, "m3"}, known
			}
			if passes := n.pass(toM3, time.After(time.Hour)); passes != c.passes {
				t.Errorf("%s: the data passes: %v", name, passes)
			}
		}
	})
}

func TestPrepare(t *testing.T) {
	_, accepted := connected(t)
	n, from := New(), &dialer{conn: accepted}
	defer n.Close()
	n.mu.pids["m1"] = os.Getpid
	n.track(accepted, from)
	if err := n.Prepare(); err != nil {
		t.Fatal(err)
	}
	n.lookUp = func([]int) (ownerFunc, error) { return func(net.Conn) (int, bool) { return 0, false }, nil }
	if name, _ := n.memberOf(from); name != "m1" {
		t.Errorf("the connection needs a lookup of its own, and belongs to %q", name)
	}
	if n.Prepare() == nil {
		t.Error("Prepare succeeds although the system shows no connections")
	}
}

// If a member's program is a script, its child has the connections, and a cut would miss them.
func TestMemberBehindAScript(t *testing.T) {
	member, child := os.Getpid()+1, os.Getpid()+2
	for _, c := range []struct {
		owners  []int
		refused bool
	}{{[]int{child}, true}, {[]int{member, child}, false}, {[]int{os.Getpid()}, false}, {nil, false}} {
		var dialers []*dialer
		pids := map[net.Conn]int{}
		for _, pid := range c.owners {
			conn := new(net.TCPConn)
			dialers, pids[conn] = append(dialers, &dialer{conn: conn}), pid
		}
		err := identify(dialers, map[int]string{member: "m1"}, func(c net.Conn) (int, bool) { return pids[c], true })
		if (err != nil) != c.refused {
			t.Errorf("member %d, connections of %d: %v", member, c.owners, err)
		}
	}
}
