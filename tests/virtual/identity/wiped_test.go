package identity

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

const patience = 90 * time.Second

// lost matches the last message of a member that has lost its log.
var lost = regexp.MustCompile(`has lost log entries that it had acknowledged: .*--rebuild-from-peers`)

// acknowledgedByTwo starts three members and stops the first one. It then writes a key, which the other two
// acknowledge, and stops them too.
func acknowledgedByTwo(t *testing.T, program string) *proc.Cluster {
	t.Helper()
	c := proc.Start(t, program, 3)
	put(t, c.Client(), "before", "1")
	c.Members[0].Stop()
	put(t, c.Members[2].Client(), "acknowledged", "1")
	c.Members[1].Stop()
	c.Members[2].Stop()
	return c
}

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
	if testing.Short() {
		t.Skip("starts many processes")
	}
	for _, state := range []string{"new", "existing"} {
		for _, order := range []string{"0 1 2", "1 0 2", "0 2 1", "2 0 1", "1 2 0", "2 1 0"} {
			t.Run(state+" "+order, func(t *testing.T) {
				t.Parallel()
				c := acknowledgedByTwo(t, proc.Build(t, "upkeep"))
				wiped := c.Members[1]
				wipe(t, wiped)
				for _, m := range c.Members {
					m.Append("--initial-cluster-state", state)
				}
				for i, digit := range strings.Fields(order) {
					if i == 2 {
						time.Sleep(3 * time.Second) // enough time for two members to elect a leader
					}
					c.Members[digit[0]-'0'].Launch()
				}
				refuses(t, wiped)
				for _, m := range []*proc.Member{c.Members[0], c.Members[2]} {
					m.WaitReady()
					checkValue(t, m, "acknowledged", "1")
				}
				wiped.Append("--rebuild-from-peers")
				wiped.Restart()
				checkValue(t, wiped, "acknowledged", "1")
				checkSecondVotes(t, c)
			})
		}
	}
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
