package mixed

import (
	"context"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// TestMemberUpdate changes the peer URLs of a member of etcd and of a member of Upkeep. Members that run the other
// program must reach them at the new URLs.
func TestMemberUpdate(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false")
	w := startWriter(t, c)
	change(c.Members[0], upkeep)
	for _, m := range c.Members[:2] {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		moved := "http://" + ports.Address(t)
		if _, err := m.Client().MemberUpdate(ctx, m.Status().Header.MemberId, []string{moved}); err != nil {
			t.Fatal(err)
		}
		w.check(m.Name + " is to move")
		m.Stop()
		m.PeerURL = moved
		m.Append("--listen-peer-urls", moved, "--initial-advertise-peer-urls", moved)
		m.Restart()
		w.check(m.Name + " has moved")
		c.MoveLeader(c.Client(), m)
		w.check(m.Name + " leads")
	}
}
