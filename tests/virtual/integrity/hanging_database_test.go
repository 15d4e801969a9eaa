package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fewInBatch lets a few puts fill both batches of a member that does not commit.
var fewInBatch = cluster.Configure(func(c *config.Config) { c.BackendBatchLimit = 2 })

// A member that cannot apply entries, because its database does not commit, costs a client with all endpoints nothing.
func TestBlockedDatabaseSendsClientsOn(t *testing.T) {
	faults := map[string]func(*cluster.Member){
		"hangs":   func(m *cluster.Member) { m.Stall(stall.Commit, time.Hour) },
		"is full": (*cluster.Member).FillDisk,
	}
	for role, choose := range roles {
		for fault, begin := range faults {
			t.Run(role+" "+fault, func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					c := cluster.Start(t, fewInBatch)
					m, client := choose(c), c.NewClient()
					through := another(c, m).Client()
					begin(m)
					for range 20 {
						_ = putSoon(t, through, "k") // for entries
					}
					time.Sleep(10 * time.Second)
					if c.Leader() == m {
						t.Error("the member still leads")
					}
					expectPuts(t, client)
					m.EndStalls()
					m.EmptyDisk()
					time.Sleep(time.Minute) // for the next attempt to commit
					expectPuts(t, m.Client())
				})
			})
		}
	}
}

// A member that has no room for the state of the leader has no entry to wait for, and must notice that it is behind.
func TestMemberWithoutRoomForTheStateSendsClientsOn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 5, 5, -1
		}))
		m, client := c.Follower(), c.NewClient()
		through := another(c, m).Client()
		c.Partition(m)
		for range 30 {
			if _, err := through.Put(t.Context(), "k", strings.Repeat("v", 10_000)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		m.LeaveOnDisk(1)
		for _, other := range c.Members() {
			if other != m {
				c.LoseMessages(m, other)
			}
		}
		c.Heal()
		time.Sleep(30 * time.Second)
		if !m.Server().Figures().FullDisk.GetForState() {
			t.Fatal("the member has not refused the state")
		}
		expectPuts(t, client)
		m.EmptyDisk()
		time.Sleep(time.Minute) // for the next transfer
		expectPuts(t, m.Client())
	})
}

// If all databases hang, no member is a better place for clients or for the leadership.
func TestEquallyBlockedMembersKeepTheirLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, fewInBatch)
		leader := c.Leader()
		time.Sleep(time.Second) // for the commits of the start
		for _, m := range c.Members() {
			m.Stall(stall.Commit, 40*time.Second)
		}
		for range 30 {
			_ = putSoon(t, leader.Client(), "k") // for entries
			if c.Leader() != leader {
				t.Fatal("the leader has changed")
			}
		}
		time.Sleep(time.Minute)
		expectPuts(t, c.NewClient())
	})
}

// The member that has overtaken the two others is lost. Neither of them is a better leader than the other.
func TestOvertakenMembersDoNotTakeTurnsAtLeading(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, fewInBatch)
		ahead, blocked := c.Member(0), c.Members()[1:]
		c.MoveLeader(ahead)
		time.Sleep(time.Second) // for the commits of the start
		for _, m := range blocked {
			m.Stall(stall.Commit, time.Hour)
		}
		for range 20 {
			_ = putSoon(t, ahead.Client(), "k") // for entries
		}
		time.Sleep(20 * time.Second)
		ahead.Kill()
		time.Sleep(20 * time.Second)
		before := blocked[0].Status()
		time.Sleep(30 * time.Second)
		if after := blocked[0].Status(); after.Leader == 0 || after.RaftTerm != before.RaftTerm {
			t.Errorf("%x leads after %d more elections", after.Leader, after.RaftTerm-before.RaftTerm)
		}
		// They hand over as soon as there is a better leader.
		ahead.Restart()
		c.Wait("the third member to lead", func() bool { return ahead.Server().Leader() == ahead.Server().ID() })
		for _, m := range blocked {
			m.EndStalls()
		}
		time.Sleep(10 * time.Second)
		expectPuts(t, c.NewClient())
	})
}
