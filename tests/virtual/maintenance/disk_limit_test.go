package maintenance

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func keepsFiveRevisions() cluster.Option {
	return cluster.Configure(func(cfg *config.Config) {
		cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
	})
}

func walDirOf(dataDir string) string { return filepath.Join(dataDir, "member", "wal") }

func withWALDir() cluster.Option {
	return cluster.Configure(func(cfg *config.Config) { cfg.WALDir = walDirOf(cfg.DataDir) })
}

// The others continue without a member whose WAL has a nearly full disk. The disk of its database has space, so it must
// still defragment. Otherwise its quota would stop the writes of all members.
func TestFullDiskOfTheWALLeavesRoomForCopies(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(2<<20), cluster.Upkeep(recovers), keepsFiveRevisions(), withWALDir())
		leader, short := c.Leader(), c.Follower()
		short.LeaveOnDiskOf(walDirOf(short.DataDir()), 3<<20)
		c.Wait("the full disk", func() bool { return short.Server().Figures().FullDisk != nil })
		value := strings.Repeat("v", 50_000)
		for i := range 100 {
			if _, err := leader.Client().Put(t.Context(), "k", value); err != nil {
				t.Fatalf("write %d: %v", i, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("alarms: %v", alarms)
		}
	})
}

// The leader compacts early for the smallest disk of all members. It notices when this disk has space again.
func TestEarlyCompactionsEndWithTheShortage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Upkeep(recovers), keepsFiveRevisions())
		leader, short := c.Leader(), c.Follower()
		short.Stop()
		short.LeaveOnDisk(30 << 20)
		short.Restart()
		time.Sleep(5 * time.Second)
		short.EmptyDisk()
		time.Sleep(90 * time.Second) // between two of the usual compactions
		if err := writeMebibytes(t, leader, 12, 500*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		if rev := leader.Server().Figures().CompactRevision; rev > 0 {
			t.Errorf("the leader has compacted at revision %d, although all disks have space", rev)
		}
	})
}

// A member that has no room for the state of the leader can execute no task, and may still see an alarm from before its
// outage. Neither a requested nor an automatic recovery waits for it.
func TestRecoveryWithoutRoomForTheState(t *testing.T) {
	for name, automatic := range map[string]bool{"requested": false, "automatic": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { recoverWithoutRoomForTheState(t, automatic) })
		})
	}
}

func recoverWithoutRoomForTheState(t *testing.T, automatic bool) {
	c := cluster.Start(t, cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 6, 2, -1
		c.Upkeep.RecoverNoSpace = automatic
	}))
	leader, absent := c.Leader(), c.Follower()
	alarm := func(action pb.AlarmRequest_AlarmAction, id uint64) {
		request := &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_NOSPACE}
		client := pb.NewMaintenanceClient(leader.Client().ActiveConnection())
		if _, err := client.Alarm(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	id := absent.Server().ID()
	absent.RaiseAlarm(pb.AlarmType_NOSPACE)
	absent.Stop()
	alarm(pb.AlarmRequest_DEACTIVATE, id)
	if err := writeMebibytes(t, leader, 24, 100*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	absent.LeaveOnDisk(22 << 20)
	absent.Launch()
	time.Sleep(time.Minute)
	if f := absent.Server().Figures(); !f.FullDisk.GetForState() || !f.NoSpace {
		t.Fatalf("the member has caught up, or does not see its old alarm: %v", f)
	}

	alarm(pb.AlarmRequest_ACTIVATE, leader.Server().ID())
	if !automatic {
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_RECOVER})
	}
	c.Wait("the end of the alarm", func() bool { return len(leader.Server().Alarms()) == 0 })
	absent.EmptyDisk()
	c.WaitApplied()
}

// History has filled the leader's disk, so its file fits neither on the disk of a member that returns, nor beside a
// copy. The defragmentation that the status advises takes the space of the free pages.
func TestCopyFitsIntoTheFreePages(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, withoutRecovery(), cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 6, 2, -1
		}))
		leader, absent := c.Leader(), c.Follower()
		if !leader.Server().Figures().DiskNeeds.GetMakesHoles() {
			t.Skip("this file system has no holes")
		}
		absent.Stop()
		if err := writeMebibytes(t, leader, 24, 100*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		absent.LeaveOnDisk(22 << 20)
		absent.Launch()
		time.Sleep(time.Minute) // the leader offers its state again and again

		// A comparison that waited for the member would keep the defragmentation from starting.
		check := &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK}
		if _, err := leader.UpkeepClient().Run(t.Context(), check); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		if runs := leader.Maintenance().Runs; len(runs) != 1 || runs[0].State != schedulepb.Run_FAILED {
			t.Errorf("the comparison has not failed yet: %v", runs)
		}

		resume := pauseMaintenance(t, leader)
		if _, err := leader.Client().Compact(t.Context(), leader.Server().Revision()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // for the deletion
		leader.LeaveOnDisk(2 << 20)
		time.Sleep(time.Minute)
		mentions(t, c, absent.Name+" cannot catch up", "upkeepctl maintenance run defrag --member")
		resume() // the leader then takes this step by itself
		c.WaitApplied()
	})
}

// Free pages end the alarm, even if --wal-dir is on the disk of the database.
func TestWALDirOnTheSameDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), withoutRecovery(), withWALDir())
		m := c.Member(0)
		if err := writeMebibytes(t, m, 40, 50*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		m.LeaveOnDisk(9 << 20)
		c.Wait("the alarm", func() bool { return len(c.Alarms()) > 0 })
		c.Compact(m.Server().Revision())
		c.Wait("the end of the alarm", func() bool { return len(c.Alarms()) == 0 })
	})
}

// A new member cannot publish itself before it has the leader's file. If it has no room for that, the status says so.
func TestNewMemberWithoutRoom(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), withoutRecovery(), cluster.Configure(func(c *config.Config) {
			c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 2, 1, -1
		}))
		leader := c.Leader()
		if err := writeMebibytes(t, leader, 8, time.Second); err != nil {
			t.Fatal(err)
		}
		added := c.Prepare()
		if _, err := leader.Client().MemberAddAsLearner(t.Context(), []string{added.PeerURL()}); err != nil {
			t.Fatal(err)
		}
		added.LeaveOnDisk(6 << 20)
		added.Launch()
		time.Sleep(30 * time.Second)
		status, err := leader.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		// It would lack its reserve even after a compaction.
		find(t, "("+added.Name+" cannot catch up.*free [0-9.]+ MiB there$)", strings.Join(status.Problems, "\n"))
		added.EmptyDisk()
		added.WaitReady()
	})
}
