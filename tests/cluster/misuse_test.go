package cluster_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// victim is a test that is expected to fail. It records the failure message and does not fail the surrounding test.
type victim struct {
	*testing.T
	said string
}

func (v *victim) Fatalf(format string, args ...any) {
	v.said = fmt.Sprintf(format, args...)
	runtime.Goexit()
}
func (v *victim) Fatal(args ...any) { v.Fatalf("%s", fmt.Sprint(args...)) }

func TestMisuseIsExplained(t *testing.T) {
	longrun.Only(t)
	kill := func(members []*cluster.Member) {
		for _, m := range members {
			m.Kill()
		}
	}
	for _, c := range []struct {
		name string
		do   func(*cluster.Cluster)
		want []string
	}{
		{"verb on a stopped member", func(c *cluster.Cluster) { c.Member(0).Stop(); c.Member(0).Defrag() },
			[]string{"Defrag of m0: it is stopped; Restart it first"}},
		{"stop twice", func(c *cluster.Cluster) { c.Member(0).Stop(); c.Member(0).Stop() },
			[]string{"Stop of m0: it is stopped; Restart it first"}},
		{"kill twice", func(c *cluster.Cluster) { c.Member(0).Kill(); c.Member(0).Kill() }, []string{"Kill of m0: it is stopped"}},
		{"verb on a paused member", func(c *cluster.Cluster) { c.Member(1).Pause(); c.Member(1).Client() },
			[]string{"Client of m1: it is paused; Resume it first"}},
		{"resume of a running member", func(c *cluster.Cluster) { c.Member(1).Resume() }, []string{"it is not paused"}},
		{"no such member", func(c *cluster.Cluster) { c.Member(3) }, []string{"there are 3 members, counted from 0"}},
		{"a leader without a quorum", func(c *cluster.Cluster) { c.Member(0).Stop(); c.Member(1).Kill(); c.Leader() },
			[]string{"would never end", "1 of 3 voters are running, 2 are needed", "m0 is stopped"}},
		{"a wait that never ends", func(c *cluster.Cluster) { c.Wait("doomsday", func() bool { return false }) },
			[]string{"timed out after 1m0s waiting for doomsday", "m2 is running with leader m"}},
		{"an alarm that is not raised", func(c *cluster.Cluster) {
			c.Member(1).RaiseAlarm(pb.AlarmType_NOSPACE)
			c.WaitAlarm(pb.AlarmType_CORRUPT)
		}, []string{"waiting for alarm CORRUPT of any member", "alarm NOSPACE of m1"}},
		{"client without a running member", func(c *cluster.Cluster) {
			for _, m := range c.Members() {
				m.Stop()
			}
			c.Client()
		}, []string{"every member is stopped or paused"}},
		{"partition of all", func(c *cluster.Cluster) { c.Partition(c.Members()...) }, []string{"leaves no member on one side"}},
		{"a wait for a member that is cut off", func(c *cluster.Cluster) {
			m := c.Follower()
			c.Partition(m)
			c.Put("k", "v")
			c.WaitApplied()
		}, []string{"waiting for all members to apply", "cut off from m"}},
		{"a revision on no member", func(c *cluster.Cluster) { kill(c.Members()); c.WaitRevision(99) },
			[]string{"WaitRevision: every member is stopped"}},
		{"the events of no member", func(c *cluster.Cluster) { kill(c.Members()); c.Events(0) },
			[]string{"Events: every member is stopped"}},
		{"the hash of one member", func(c *cluster.Cluster) { kill(c.Members()[1:]); c.CheckHashes() },
			[]string{"nothing to compare: 1 of 3"}},
		{"wiping a running member", func(c *cluster.Cluster) { c.Member(0).Wipe() }, []string{"Stop or Kill it first"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				v := &victim{T: t}
				done := make(chan struct{})
				go func() {
					defer close(done)
					c.do(cluster.Start(v))
				}()
				<-done
				for _, want := range c.want {
					if !strings.Contains(v.said, want) {
						t.Errorf("the failure message is %q, want it to contain %q", v.said, want)
					}
				}
			})
		})
	}
}

// A cluster that was started in real time cannot be used in a bubble.
func TestStartedOutside(t *testing.T) {
	v := &victim{T: t}
	c := cluster.Start(v, cluster.Members(1))
	client := c.Client()
	virtual.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Put("k", "v")
		}()
		<-done
		if _, err := client.Get(t.Context(), "k"); err == nil || !strings.Contains(err.Error(), "started outside") {
			t.Errorf("a request of a client: %v", err)
		}
	})
	if !strings.Contains(v.said, "started outside of the synctest bubble") {
		t.Errorf("the failure message is %q", v.said)
	}
}

// A watcher without events times out.
func TestWatcherGivesUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		w := c.Member(0).Watch(&pb.WatchCreateRequest{Key: []byte("k")})
		if _, err := w.NextWithin(time.Hour); err == nil || !strings.Contains(err.Error(), "nothing within 1h0m0s") {
			t.Fatal(err)
		}
	})
}
