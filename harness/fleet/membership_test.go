package fleet_test

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/engine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// election is the election timeout of virtual members.
const election = time.Second

// TestReplacedByClient checks that a member can be added after a client has removed another one, even if the removed member is slow to
// stop.
func TestReplacedByClient(t *testing.T) {
	c, client := Start(t, nil)
	client.SetEndpoints(c.Endpoints()[:2]...) // not m3, which may stop before it confirms its removal
	Do(t, c, "advance 10s")                   // members refuse membership changes until they have been connected for some time
	Do(t, c, "slow-disk 3 1m")
	members, err := client.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members.Members {
		if m.Name != "m3" {
			continue
		}
		if _, err := client.MemberRemove(t.Context(), m.ID); err != nil {
			t.Fatal(err)
		}
	}
	Do(t, c, "add")
	status, err := c.Status(t.Context())
	if err != nil || len(status.Members) != 3 || status.Members[2].Name != "m4" {
		t.Errorf("%+v, %v", status.Members, err)
	}
}

// TestMajorityAfterChangesByClient checks that members that a client has removed no longer count as missing, and that
// those that it has promoted count as voters.
func TestMajorityAfterChangesByClient(t *testing.T) {
	c, _ := Start(t, nil)
	Do(t, c, "lead 1")
	Do(t, c, "advance 10s") // members refuse membership changes until they have been connected for some time
	client := ConnectTo(t, c, 1)
	change := func(name string, do func(id uint64) error) {
		t.Helper()
		members, err := client.MemberList(Request(t))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range members.Members {
			if m.Name == name {
				if err := do(m.ID); err != nil {
					t.Fatal(name, err)
				}
			}
		}
	}
	for _, name := range []string{"m3", "m2"} {
		change(name, func(id uint64) error { _, err := client.MemberRemove(Request(t), id); return err })
	}
	for _, line := range []string{"kill 2", "kill 3"} {
		_, _ = Try(t, c, line) // an error means that the removed member has already stopped by itself
	}
	Do(t, c, "advance until=leader")
	for _, name := range []string{"m4", "m5"} {
		Do(t, c, "add learner")
		Do(t, c, "advance 10s")
		change(name, func(id uint64) error { _, err := client.MemberPromote(Request(t), id); return err })
	}
	Do(t, c, "kill 1")
	Do(t, c, "advance until=leader")
}

// TestRefusedRemoval checks that clients can still reach a member that the cluster has refused to remove.
func TestRefusedRemoval(t *testing.T) {
	c, _ := Start(t, nil)
	Do(t, c, "kill 2")
	if said, err := Try(t, c, "remove 3"); err == nil {
		t.Fatalf("m1 alone would have no majority, but %s", said)
	} else if !strings.HasSuffix(err.Error(), ": m2 is stopped") {
		t.Errorf("the missing member is not named: %v", err)
	}
	Put(t, ConnectTo(t, c, 3), "k")
}

// TestHopelessChange checks that a change fails at once if it needs a member that is stopped, and still waits for members that have just connected.
func TestHopelessChange(t *testing.T) {
	for _, like := range []bool{false, true} {
		c, _ := Start(t, func(s *engine.Settings) { s.Speed, s.LikeEtcd = 0, like })
		Do(t, c, "lead 1")
		Do(t, c, "kill 3")
		hopeless := []string{"add", "remove 2"}
		if like {
			hopeless = append(hopeless, "add learner")
		}
		for _, line := range hopeless {
			before := *Status(t, c).Time
			if said, err := Try(t, c, line); err == nil || !strings.HasSuffix(err.Error(), "unhealthy cluster: m3 is stopped") {
				t.Errorf("%s: %q, %v", line, said, err)
			}
			if passed := Status(t, c).Time.Sub(before); passed > election {
				t.Errorf("%s took %v", line, passed)
			}
		}
		if like {
			Do(t, c, "start 3")
		}
		Do(t, c, "add learner")
		if said := Do(t, c, "defrag"); strings.Contains(said, "m4") {
			t.Error(said)
		}
	}
}
