package recovery

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const patience = 90 * time.Second

// lost matches the last message of a member that has lost its log.
var lost = regexp.MustCompile(`has lost log entries that it had acknowledged: .*--rebuild-from-peers`)

func put(t *testing.T, client *clientv3.Client, key, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		once, done := context.WithTimeout(ctx, 5*time.Second)
		_, err := client.Put(once, key, value)
		done()
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("put %s: %v", key, err)
		}
	}
}

// checkValue fails the test unless a linearizable read through the member returns the pair.
func checkValue(t *testing.T, m *proc.Member, key, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	resp, err := m.Client().Get(ctx, key)
	if err != nil {
		t.Fatalf("%s: get %s: %v\n%s", m.Name, key, err, m.Output())
	}
	if len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != value {
		t.Fatalf("%s: %s is %v, want the acknowledged value %s", m.Name, key, resp.Kvs, value)
	}
}

// refuses waits until the member has ended, and checks that its last message reports a lost log.
func refuses(t *testing.T, m *proc.Member) {
	t.Helper()
	if code := m.WaitExit(); code == 0 || !lost.MatchString(m.Output()) {
		t.Fatalf("%s ended with exit code %d:\n%s", m.Name, code, m.Output())
	}
}

func wipe(t *testing.T, m *proc.Member) {
	t.Helper()
	if err := os.RemoveAll(m.DataDir); err != nil {
		t.Fatal(err)
	}
}

// TestWipedMemberDoesNotVote: one member lacks an acknowledged write, and another has an emptied directory. These two
// must not form a majority, whichever member starts first and whatever --initial-cluster-state says. With
// --rebuild-from-peers, the member with the emptied directory is readmitted.
func TestWipedMemberDoesNotVote(t *testing.T) {
	for _, state := range []config.ClusterState{config.ClusterNew, config.ClusterExisting} {
		for _, order := range [][]int{{0, 1, 2}, {1, 0, 2}, {0, 2, 1}, {2, 0, 1}, {1, 2, 0}, {2, 1, 0}} {
			t.Run(fmt.Sprint(state, order), func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) { startWiped(t, state, order) })
			})
		}
	}
}

// startWiped is one case of TestWipedMemberDoesNotVote. Member 0 lacks the write, and member 1 has the emptied directory.
func startWiped(t *testing.T, state config.ClusterState, order []int) {
	const heartbeat = time.Second
	c := cluster.Start(t, cluster.Heartbeat(heartbeat))
	m := c.Members()
	c.Put("before", "1")
	m[0].Stop()
	c.Put("acknowledged", "1")
	m[1].Stop()
	m[2].Stop()
	wiped := m[1]
	wiped.Wipe()
	var refusal error
	for i, number := range order {
		if i == 2 {
			time.Sleep(30 * heartbeat) // enough time for two members to elect a leader
		}
		m[number].Reconfigure(func(cfg *config.Config) { cfg.InitialClusterState = state })
		m[number].Run()
	}
	c.Wait("the end of the member with the emptied directory", func() bool {
		refusal = wiped.Ended()
		return refusal != nil
	})
	if !lost.MatchString(refusal.Error()) {
		t.Fatal(refusal)
	}
	hasWrite := func(m *cluster.Member) {
		t.Helper()
		m.AwaitReady()
		if resp, err := m.Client().Get(t.Context(), "acknowledged"); err != nil || resp.Count != 1 {
			t.Fatalf("%s lacks the acknowledged write: %v, %v", m.Name, resp, err)
		}
	}
	hasWrite(m[0])
	hasWrite(m[2])
	wiped.Stop()
	wiped.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
	wiped.Run()
	hasWrite(wiped)
	c.Wait("the promotion of the readmitted member", wiped.IsVoter)
	m[2].Stop()
	c.Put("after", "1") // needs the readmitted member for a majority
}

// checkSecondVotes checks that the second member can vote. It waits until the cluster has three voters, and stops the
// third one. The next write then needs the second member for a majority.
func checkSecondVotes(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for client := c.Members[1].Client(); ; time.Sleep(100 * time.Millisecond) {
		list, err := client.MemberList(ctx)
		if err != nil {
			t.Fatal(err)
		}
		voters := 0
		for _, m := range list.Members {
			if !m.IsLearner && m.Name != "" {
				voters++
			}
		}
		if voters == 3 && len(list.Members) == 3 {
			break
		}
	}
	c.Members[2].Stop()
	put(t, c.Members[1].Client(), "after", "1")
	checkValue(t, c.Members[0], "after", "1")
}
