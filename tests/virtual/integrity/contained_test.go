package integrity

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// meetDamage damages the key k of a member, and lets the member find this.
func meetDamage(t *testing.T, m *cluster.Member) {
	m.DamageValue("precious")
	_ = read(t, m, "k")
}

func TestContainedDamageStopsNobody(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		c.MoveLeader(c.Member(0))
		m, client := c.Member(2), c.NewClient()
		meetDamage(t, m)
		if ended := check(t, c); !strings.Contains(ended.Message, m.Name+" is corrupt") {
			t.Errorf("the comparison says: %s", ended.Message)
		}
		expectPuts(t, client)
		_, err := pb.NewKVClient(otherClient(t, c, m)).Put(t.Context(), &pb.PutRequest{Key: []byte("a")})
		if err == nil || !strings.Contains(err.Error(), "is damaged") {
			t.Errorf("another client gets %v, want the reason", err)
		}
		c.Member(1).Stop() // an automatic rebuild would not wait for it either
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_REBUILD, Members: []uint64{m.Server().ID()}})
		expectPuts(t, m.Client())
		m.Repaired()
	})
}

func TestWithdrawnMemberRaisesNoAlarmForItsFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		m := c.Follower()
		m.SetQuota(1 << 20)
		meetDamage(t, m)
		for range 4 {
			if _, err := c.Leader().Client().Put(t.Context(), "large", strings.Repeat("v", 500_000)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestLoneVoterHealsFromItsStandby(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Members(1), cluster.Joined())
		c.JoinMember()
		meetDamage(t, c.Member(0))
		awaitHealed(t, c, c.Member(0))
	})
}

// A learner that is no standby takes no writes, so the only voter must go on.
func TestLoneVoterServesBesideALearner(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Members(1))
		c.AddMember(true)
		meetDamage(t, c.Member(0))
		check(t, c)
		expectPuts(t, c.Member(0).Client())
	})
}

func TestRebuildWithoutRoomFailsAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		m := c.Follower()
		m.LeaveOnDisk(1000)
		result, err := m.Server().Rebuild(t.Context(), repair.Options{})
		if err == nil || !strings.Contains(err.Error(), "has only room for") || result.Duration > 10*time.Second {
			t.Errorf("the rebuild has ended after %v with %v", result.Duration, err)
		}
	})
}
