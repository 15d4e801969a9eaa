package engine_test

import (
	"runtime"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/harness/engine"
	. "github.com/upkeep-kv/upkeep/internal/harness/enginetest"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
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
		begin := time.Now()
		Do(t, c, "reset")
		t.Logf("the second reset took %v", time.Since(begin))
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

func TestResetForgetsMaintenance(t *testing.T) {
	c, _ := Start(t, func(s *engine.Settings) { s.Speed, s.Members = 0, 1 })
	for round := range int64(20) { // small tests keep their members
		if revision := Put(t, Connect(t, c), "a"); revision < 2*round {
			t.Fatalf("reset %d has replaced the member", round)
		}
		Do(t, c, "reset")
	}
	Must(Connect(t, c).Put(Request(t), "a", strings.Repeat("x", 3*int(engine.LargestEmpty))))
	if Do(t, c, "reset"); Status(t, c).Members[0].DBSize > engine.LargestEmpty {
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
	// After "kill 1", the reset starts one member. After "remove 1", it replaces all members.
	for harm, limit := range map[string]uint64{"kill 1": 4 << 20, "remove 1": 5 << 20} {
		const resets = 5
		var sum uint64
		for range resets {
			Do(t, c, harm)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			Do(t, c, "reset")
			runtime.ReadMemStats(&after)
			sum += after.TotalAlloc - before.TotalAlloc
		}
		if bytes := sum / resets; bytes > limit {
			t.Errorf("a reset after %s allocates %d bytes, want at most %d", harm, bytes, limit)
		} else {
			t.Logf("a reset after %s allocates %d bytes", harm, bytes)
		}
	}
}
