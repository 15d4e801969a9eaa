//go:build linux

package badinput

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestLogLostItsEnd: the log of a member has lost acknowledged entries in a way that the member cannot detect. The
// member must stop as soon as the leader contacts it.
func TestLogLostItsEnd(t *testing.T) {
	t.Parallel()
	// The database is rarely committed, so its applied index is still low. A higher index would reveal that the log has
	// lost entries.
	c := proc.Start(t, upkeep(t), 3, "--backend-batch-interval=1h")
	client := c.Client()
	for i := range 100 {
		put(t, client, fmt.Sprintf("key-%03d", i), strings.Repeat("v", 200))
	}
	m := c.Follower()
	waitLevel(t, c)
	m.Kill()
	log := segments(t, m)[0]
	check(t, os.Truncate(log, endOfLog(t, log)/2))
	fails(t, m, `the log of this member is not what it was`, `remove this member from the cluster`)
	put(t, client, "after", "1")
}

// TestDirectoryOfAnotherMember starts m0 on the directory of m1. Only a stop commits the database here, so a member
// that was killed has the list of members in its log alone.
func TestDirectoryOfAnotherMember(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*proc.Member){"stopped": (*proc.Member).Stop, "killed": (*proc.Member).Kill} {
		t.Run(name, func(t *testing.T) {
			c := proc.Start(t, upkeep(t), 3, "--backend-batch-interval=1h")
			m0, m1 := c.Members[0], c.Members[1]
			end(m1)
			m0.Kill()
			fails(t, proc.Prepare(t, upkeep(t), m0.Name, m1.DataDir, m0.PeerURL, "--initial-cluster", c.InitialCluster()),
				`--data-dir .* belongs to member [0-9a-f]+ \(m1\), but .* are those of member [0-9a-f]+ \(m0\)`)
		})
	}
}

// TestForeignDirectory starts members with the data of another cluster, or of a removed member. Each
// must name the problem and must not disturb the cluster.
func TestForeignDirectory(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, upkeep(t), 3)
	client := c.Client()
	put(t, client, "k", "v")
	m := c.Follower()
	m.Stop()

	t.Run("of another cluster", func(t *testing.T) {
		other := proc.Prepare(t, upkeep(t), m.Name, filepath.Join(t.TempDir(), "data"), m.PeerURL,
			"--initial-cluster", c.InitialCluster(), "--initial-cluster-token", "another")
		for range 2 { // it waits, because the other members may get the new token, too
			output := launch(other)
			wait.Until(t, "the advice", func() bool { return strings.Contains(output(), "continue with the next one") })
			other.Stop()
		}
		mustMatch(t, other.Output(), `refuses this new member.*--initial-cluster-token`)
		// The member was started twice. The second start must name the data directory of the first one.
		mustMatch(t, other.Output(), `--data-dir .* belongs to member [0-9a-f]+ of cluster [0-9a-f]+`)
	})
	t.Run("database of another cluster", func(t *testing.T) {
		stranger := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t))
		stranger.Stop()
		mixed := filepath.Join(t.TempDir(), "data")
		memberfiles.Copy(t, m.DataDir, mixed)
		text, err := os.ReadFile(database(stranger))
		check(t, err)
		check(t, os.WriteFile(filepath.Join(mixed, "member", "snap", "db"), text, 0o600))
		other := proc.Prepare(t, upkeep(t), m.Name, mixed, m.PeerURL, "--initial-cluster", c.InitialCluster())
		fails(t, other, `member/snap/db`, `does not know member|do not belong together`)
	})
	t.Run("of a removed member", func(t *testing.T) {
		// The member is down while it is removed. Its own files do not show the removal, so it must ask the other
		// members.
		_, err := client.MemberRemove(t.Context(), idOf(t, client, m.Name))
		check(t, err)
		fails(t, m, `was removed from its cluster: move --data-dir .* away and join as a new member.*the member has been permanently removed from the cluster`)
		// The entry scripts of etcd images tell a removed member from a connected one by the text above and by this one.
		if !strings.Contains(c.Members[0].Output()+c.Members[1].Output(), "established TCP streaming connection with remote peer") {
			t.Error("a connected member has not logged its connection")
		}
		put(t, client, "k", "w")
	})
	resp, err := client.MemberList(t.Context())
	check(t, err)
	if len(resp.Members) != 2 {
		t.Errorf("members are %v", resp.Members)
	}
}

func idOf(t *testing.T, client *clientv3.Client, name string) uint64 {
	t.Helper()
	resp, err := client.MemberList(t.Context())
	check(t, err)
	for _, m := range resp.Members {
		if m.Name == name {
			return m.ID
		}
	}
	t.Fatalf("no member is named %s", name)
	return 0
}

// waitLevel waits until all members have the same revision.
func waitLevel(t *testing.T, c *proc.Cluster) {
	t.Helper()
	client := c.Client()
	defer client.Close()
	wait.Until(t, "all members to have the same revision", func() bool {
		revisions := map[int64]bool{}
		for _, m := range c.Members {
			status, err := client.Status(t.Context(), m.ClientURL)
			if err != nil {
				return false
			}
			revisions[status.Header.Revision] = true
		}
		return len(revisions) == 1
	})
}
