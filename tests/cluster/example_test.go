package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// inTest runs fn as a test with its own *testing.T, inside virtual.Test.
func inTest(name string, fn func(t *testing.T)) {
	output := os.Stdout
	quiet, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		panic(err)
	}
	defer func() { os.Stdout = output; quiet.Close() }()
	os.Stdout = quiet // hides the output of package testing
	// The matcher below accepts every pattern, so that of -skip would skip the test.
	skip := flag.Lookup("test.skip").Value
	defer skip.Set(skip.String())
	_ = skip.Set("") // any string is valid
	all := func(_, _ string) (bool, error) { return true, nil }
	testing.RunTests(all, []testing.InternalTest{{Name: name, F: func(t *testing.T) {
		os.Stdout = output
		defer func() { os.Stdout = quiet }()
		virtual.Test(t, fn)
	}}})
}

// Two virtual hours pass at once, and the retention compacts the old revision.
func Example() {
	inTest("TestRetention", func(t *testing.T) {
		c := cluster.Start(t, cluster.Retention(time.Hour), cluster.LongRun())
		rev := c.Put("k", "old")
		c.Put("k", "new")
		time.Sleep(2 * time.Hour)
		_, err := c.Client().Get(context.Background(), "k", clientv3.WithRev(rev))
		fmt.Println(err)
	})
	// Output:
	// etcdserver: mvcc: required revision has been compacted
}

// A member loses its power, and every acknowledged write survives.
func ExampleMember_Kill() {
	inTest("TestKill", func(t *testing.T) {
		c := cluster.Start(t)
		leader := c.Leader()
		c.Put("k", "v")
		leader.Kill()
		c.NewLeader(leader)
		value, _ := c.Get("k")
		fmt.Println(value)
		leader.Restart()
		c.WaitApplied()
	})
	// Output:
	// v
}

// A member that is cut off from the majority accepts no writes. It catches up when the network heals.
func ExampleCluster_Partition() {
	inTest("TestPartition", func(t *testing.T) {
		c := cluster.Start(t)
		old := c.Leader()
		c.Partition(old)
		next := c.NewLeader(old)
		if _, err := next.Client().Put(context.Background(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		c.Heal()
		c.WaitApplied()
		fmt.Println(old.Server().Revision() == next.Server().Revision())
	})
	// Output:
	// true
}

// A new cluster starts from the snapshot of another one.
func ExampleRestored() {
	inTest("TestRestore", func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("k", "v")
		file := filepath.Join(t.TempDir(), "backup.db")
		c.Member(0).Snapshot(file)
		restored := cluster.Start(t, cluster.Restored(file))
		value, _ := restored.Get("k")
		fmt.Println(value, "on", len(restored.Members()), "members")
	})
	// Output:
	// v on 3 members
}

// One member exceeds its quota. Its alarm stops writes on the whole cluster until the alarm is disarmed.
func ExampleMember_SetQuota() {
	inTest("TestQuota", func(t *testing.T) {
		c := cluster.Start(t)
		m := c.Follower()
		m.SetQuota(1 << 20)
		for err := error(nil); err == nil; {
			_, err = c.Leader().Client().Put(context.Background(), "k", string(make([]byte, 100<<10)))
			time.Sleep(time.Second) // of virtual time, so that m commits and sees the new size of its database
		}
		full := c.WaitAlarm(pb.AlarmType_NOSPACE)
		full.SetQuota(1 << 30)
		c.Disarm()
		fmt.Println(c.Put("k", "again") > 0)
	})
	// Output:
	// true
}
