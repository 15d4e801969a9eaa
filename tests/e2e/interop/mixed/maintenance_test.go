package mixed

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// small returns flags that make Upkeep defragment even small files, without the usual pauses between maintenance tasks.
func small() []string {
	return []string{"--upkeep-defrag-rule", "free > 1MiB && fragmented > 45%", "--upkeep-settle", "0s"}
}

// fragment leaves about 3 MiB of free space in the file of each member.
func fragment(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client, value := c.Client(), strings.Repeat("v", 64<<10)
	for range 48 {
		if _, err := client.Put(ctx, "big", value); err != nil {
			t.Fatal(err)
		}
	}
	newest, err := client.Put(ctx, "big", "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Compact(ctx, newest.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		wait.Until(t, m.Name+" has free space in its file", func() bool {
			// The pages that a commit frees become available only after the next commit. This put causes one.
			_, err := client.Put(ctx, "big", "")
			return err == nil && sizes(t, m).free > 2<<20
		})
	}
}

type size struct{ file, free int64 }

func sizes(t *testing.T, m *proc.Member) size {
	t.Helper()
	s, err := m.Client().Status(t.Context(), m.ClientURL)
	if err != nil {
		return size{} // a member may refuse calls during its defragmentation
	}
	return size{s.DbSize, s.DbSize - s.DbSizeInUse}
}

// tasks asks a member of Upkeep for the last tasks that the leader has recorded, and returns them in the order in which
// they ended.
func tasks(t *testing.T, by *proc.Member) []*schedulepb.Outcome {
	t.Helper()
	s, err := upkeeppb.NewUpkeepClient(by.Client().ActiveConnection()).Status(t.Context(), &upkeeppb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(s.Outcomes, func(a, b *schedulepb.Outcome) int { return cmp.Compare(a.Ended, b.Ended) })
	for _, o := range s.Outcomes {
		if o.Result != schedulepb.Outcome_DONE {
			t.Fatalf("%s: %s", o.Kind, o.Message)
		}
	}
	return s.Outcomes
}

// TestMixedClusterIsDefragmented checks that a leader that runs Upkeep defragments the other members one after another,
// and then itself, whichever program the others run.
func TestMixedClusterIsDefragmented(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	upkeep := proc.Build(t, "upkeep")
	for ours, version := range map[int]string{1: "etcd-3.5", 2: "etcd"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := proc.Start(t, proc.Peer(t, version), 3, "--strict-reconfig-check=false")
			w := startWriter(t, c)
			fragment(t, c)
			for _, m := range c.Members[:ours] {
				m.Append(small()...)
				change(m, upkeep)
			}
			leader := c.Members[0]
			c.MoveLeader(c.Client(), leader)
			wait.Until(t, "the leader is defragmented", func() bool { return sizes(t, leader).file < 1<<20 })
			for _, m := range c.Members {
				if now := sizes(t, m); now.file > 1<<20 {
					t.Errorf("%s was not defragmented before the leader: it has %d bytes free of %d", m.Name, now.free, now.file)
				}
			}
			w.check("at the end")
			for _, m := range c.Members[:ours] {
				wait.Until(t, m.Name+" tells of all tasks", func() bool { return len(tasks(t, m)) == 3 })
			}
		})
	}
}

// TestMixedClusterRecoversFromNoSpace checks that a mixed cluster recovers on its own after it has exceeded its quota,
// whichever member raised the alarm.
func TestMixedClusterRecoversFromNoSpace(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	c := proc.Start(t, proc.Peer(t, "etcd"), 3, "--strict-reconfig-check=false", "--quota-backend-bytes", "6000000",
		"--auto-compaction-mode=revision", "--auto-compaction-retention=5")
	leader := c.Members[0]
	leader.Append(append(small(), "--auto-recover-nospace")...)
	change(leader, proc.Build(t, "upkeep"))
	c.MoveLeader(c.Client(), leader)
	client, value := c.Client(), strings.Repeat("v", 64<<10)
	put := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := client.Put(ctx, "k", value)
		return err
	}
	var full error
	for range 200 {
		if full = put(); full != nil {
			break
		}
	}
	if !errors.Is(full, rpctypes.ErrNoSpace) {
		t.Fatalf("200 writes of 64 KiB ended with the error %v, want an exceeded quota", full)
	}
	wait.Until(t, "writes are accepted", func() bool { return put() == nil })
	// The sizes of the files depend on when the members have committed. So a member may be far enough below its quota to be left out.
	var kinds string
	wait.Until(t, "the recovery is on record", func() bool {
		kinds = ""
		for _, done := range tasks(t, leader) {
			kinds += done.Kind.String() + " "
		}
		return strings.Contains(kinds, "RECOVER")
	})
	if !regexp.MustCompile(`^COMPACT (DEFRAG ){1,3}RECOVER`).MatchString(kinds) {
		t.Errorf("unexpected tasks: %v", tasks(t, leader))
	}
	for _, m := range c.Members {
		if file := sizes(t, m).file; file >= 6000000*9/10 {
			t.Errorf("writes are accepted, although the file of %s still has %d bytes", m.Name, file)
		}
	}
}

// Only the file of the leader is full, and it runs etcd. The advice of a follower must be about that file, and must not
// count on an automatic recovery, which no such leader starts.
func TestAdviceBesideALeaderOfEtcd(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	c := proc.Start(t, proc.Peer(t, "etcd"), 3, "--strict-reconfig-check=false", "--quota-backend-bytes", "3000000")
	ours, leader := c.Members[0], c.Members[1]
	ours.Append("--quota-backend-bytes", "100000000", "--auto-recover-nospace")
	change(ours, proc.Build(t, "upkeep"))
	c.MoveLeader(c.Client(), leader)
	client := c.Client()
	wait.Until(t, "the quota is exceeded", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := client.Put(ctx, "k", strings.Repeat("v", 256<<10))
		return errors.Is(err, rpctypes.ErrNoSpace)
	})
	var status string
	wait.Until(t, "the status names the cause", func() bool {
		status = strings.Join(strings.Fields(maintainer(t)(ours, "status")), " ")
		return strings.Contains(status, "Cause: history fills the database")
	})
	if !strings.Contains(status, "upkeepctl defrag --cluster") || strings.Contains(status, "recovers automatically") {
		t.Errorf("the status is: %s", status)
	}
}

// TestUnusableClientURL: a member of etcd advertises a client URL at which it cannot be reached. The status must name
// this member and the remedy. No member may be defragmented until the URL is corrected.
func TestUnusableClientURL(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	c := proc.Start(t, proc.Peer(t, "etcd"), 3, "--strict-reconfig-check=false")
	fragment(t, c)
	leader, away := c.Members[0], c.Members[1]
	leader.Append(small()...)
	away.Append("--advertise-client-urls", "http://"+ports.Address(t))
	away.Stop()
	away.Restart()
	change(leader, proc.Build(t, "upkeep"))
	c.MoveLeader(c.Client(), leader)
	maintenance, said := maintainer(t), ""
	wait.Until(t, "the reason", func() bool {
		said = maintenance(leader, "status")
		return strings.Contains(said, "not now: m1 cannot be maintained through its client URL (http://")
	})
	remedy := "`upkeepctl defrag --cluster --endpoints=" + leader.ClientURL + "` does it with your credentials"
	if !strings.Contains(said, remedy) || len(tasks(t, leader)) != 0 {
		t.Errorf("unexpected status: %s", said)
	}
}
