package engine_test

import (
	"errors"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
	"weak"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func TestReset(t *testing.T) {
	c, client := Start(t, nil)
	ctx := Request(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, fault := range []string{"pause 2", "cut 1", "alarm nospace", "kill 3", "clock 0"} {
		Put(t, client, "a")
		must(client.Grant(ctx, 1000))
		must(client.UserAdd(ctx, "root", "x"))
		must(client.UserGrantRole(ctx, "root", "root"))
		must(client.RoleAdd(ctx, "reader"))
		must(client.AuthEnable(ctx))
		Do(t, c, fault)
		Do(t, c, "reset")
		leases, err := client.Leases(ctx)
		must(leases, err)
		users, err := client.UserList(ctx)
		must(users, err)
		roles, err := client.RoleList(ctx)
		must(roles, err)
		if n := Count(t, client, "") + int64(len(leases.Leases)+len(users.Users)+len(roles.Roles)); n > 0 {
			t.Errorf("after %s and a reset, %d keys, leases, users and roles are left", fault, n)
		}
		s := Status(t, c)
		for _, m := range s.Members {
			if m.State != "serving" || m.Cut || len(m.Alarms) > 0 || *s.Speed != 1 {
				t.Errorf("after %s and a reset: %+v", fault, m)
			}
		}
	}
}

// Each round is a test that compares revisions with constants. All of them use the same client.
func TestResetBeginsANewHistory(t *testing.T) {
	c, client := Start(t, FrozenLikeEtcd)
	for round := range 3 {
		Must(client.Get(Request(t), "k", clientv3.WithRev(1)))
		for want := int64(2); want <= 4; want++ {
			if got := Put(t, client, "k"); got != want {
				t.Fatalf("round %d: a put has revision %d, want %d", round, got, want)
			}
		}
		Must(client.Compact(Request(t), 3))
		if _, err := client.Get(Request(t), "k", clientv3.WithRev(2)); !errors.Is(err, rpctypes.ErrCompacted) {
			t.Fatalf("round %d: reading revision 2 returns %v", round, err)
		}
		Do(t, c, "reset")
	}
}

func TestResetForgetsMaintenance(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) { s.Speed, s.Members = 0, 1 })
	putMegabytes(t, client, 3)
	if Do(t, c, "reset"); Status(t, c).Members[0].DBSize > 2<<20 {
		t.Error("the file is still large")
	}
	operator := func() upkeeppb.UpkeepClient { return upkeeppb.NewUpkeepClient(Connect(t, c).ActiveConnection()) }
	Must(operator().Pause(Request(t), &upkeeppb.PauseRequest{}))
	if Do(t, c, "reset"); Must(operator().Status(Request(t), &upkeeppb.StatusRequest{})).Paused != nil {
		t.Error("maintenance is still paused")
	}
}

func TestResetRestartsCompaction(t *testing.T) {
	c, _ := Start(t, func(s *engine.Settings) {
		s.Speed, s.Members, s.LikeEtcd = 0, 1, true
		s.Configure = func(c *config.Config) { c.AutoCompaction.Period = time.Minute }
	})
	for range 3 {
		Do(t, c, "reset")
		client := Connect(t, c)
		old := Put(t, client, "a")
		Put(t, client, "a")
		Do(t, c, "advance 100s")
		if _, err := client.Get(Request(t), "a", clientv3.WithRev(old)); err != nil {
			t.Error(err)
		}
	}
}

// TestResetIsCheap checks that a reset does little work. It measures the allocated memory, because the duration depends on the load of the
// machine.
func TestResetIsCheap(t *testing.T) {
	if virtualtime.RaceDetector {
		t.Skip("the race detector allocates memory, too")
	}
	c, _ := Start(t, nil)
	const resets, limit = 5, 5 << 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range resets {
		Do(t, c, "reset")
	}
	runtime.ReadMemStats(&after)
	if bytes := (after.TotalAlloc - before.TotalAlloc) / resets; bytes > limit {
		t.Errorf("a reset allocates %d bytes, want at most %d", bytes, limit)
	}
}

func TestResetFreesDiscardedMembers(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	c, client := Start(t, func(s *engine.Settings) { s.Speed, s.Members = 0, 1 })
	Put(t, client, "k")
	first := weak.Make(machine.ServerOf(c.Parts().Fleet.All()[0].Machine))
	for range 4 * engine.ResetsPerCollection {
		Do(t, c, "reset")
	}
	if first.Value() != nil {
		t.Error("the member of the first test is still in memory")
	}
}
