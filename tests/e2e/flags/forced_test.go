package flags

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// forced describes a cluster with a single member that was created with --force-new-cluster.
type forced struct {
	revision int64
	keys     int64
	leases   int
	users    []string
	members  []string
}

// TestForceNewCluster: a cluster loses two of its three voters and a learner. The third voter continues alone with
// --force-new-cluster. It keeps its data, its ID and the cluster ID, as with etcd, and members can be added again.
// Only with --like etcd does it also keep its revision.
func TestForceNewCluster(t *testing.T) {
	t.Parallel()
	results := map[string]forced{}
	for name, program := range map[string]string{"upkeep": proc.Build(t, "upkeep"), "etcd": proc.Peer(t, "etcd")} {
		t.Run(name, func(t *testing.T) { results[name] = forceNewCluster(t, program) })
	}
	if got, want := fmt.Sprintf("%+v", results["upkeep"]), fmt.Sprintf("%+v", results["etcd"]); got != want {
		t.Errorf("Upkeep after --force-new-cluster: %s\netcd: %s", got, want)
	}
}

func forceNewCluster(t *testing.T, program string) forced {
	cluster := proc.Start(t, program, 3, "--strict-reconfig-check=false") // otherwise, etcd adds no members during the first five seconds
	client := cluster.Client()
	for i := range 50 {
		put(t, client, fmt.Sprintf("k%02d", i%40), fmt.Sprint(i))
	}
	lease, err := client.Grant(deadline(t), 3600)
	check(t, err)
	if _, err := client.Put(deadline(t), "leased", "v", clientv3.WithLease(lease.ID)); err != nil {
		t.Fatal(err)
	}
	if _, err := client.UserAdd(deadline(t), "ann", "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := client.MemberAddAsLearner(deadline(t), []string{"http://" + ports.Address(t)}); err != nil {
		t.Fatal(err)
	}
	survivor := cluster.Leader()
	// The read is linearizable, so that the survivor has applied everything.
	before, err := survivor.Client().Get(deadline(t), "", clientv3.WithPrefix())
	check(t, err)
	list, err := survivor.Client().MemberList(deadline(t))
	check(t, err)
	for _, m := range cluster.Members {
		if m != survivor {
			m.Kill()
		}
	}
	survivor.Kill()
	survivor.Append("--force-new-cluster")
	if program != proc.Peer(t, "etcd") {
		survivor.Append("--like=etcd")
	}
	survivor.Restart()
	result := look(t, survivor, list.Header.ClusterId, list.Header.MemberId)
	if result.revision != before.Header.Revision || result.keys != before.Count {
		t.Errorf("revision %d with %d keys, want revision %d with %d keys", result.revision, result.keys, before.Header.Revision, before.Count)
	}
	// Further starts, with or without the flag, change nothing.
	survivor.Kill()
	survivor.Restart()
	survivor.Append("--force-new-cluster=false")
	survivor.Kill()
	survivor.Restart()
	if again := look(t, survivor, list.Header.ClusterId, list.Header.MemberId); fmt.Sprint(again) != fmt.Sprint(result) {
		t.Errorf("after restarts: %+v, want %+v", again, result)
	}
	grow(t, program, survivor)
	return result
}

func look(t *testing.T, m *proc.Member, clusterID, memberID uint64) forced {
	t.Helper()
	client, ctx := m.Client(), deadline(t)
	var f forced
	resp, err := client.Get(ctx, "", clientv3.WithPrefix())
	check(t, err)
	if resp.Header.ClusterId != clusterID || resp.Header.MemberId != memberID {
		t.Errorf("the cluster ID is %x and the member ID %x, want %x and %x", resp.Header.ClusterId, resp.Header.MemberId, clusterID, memberID)
	}
	f.revision, f.keys = resp.Header.Revision, resp.Count
	leases, err := client.Leases(ctx)
	check(t, err)
	f.leases = len(leases.Leases)
	users, err := client.UserList(ctx)
	check(t, err)
	f.users = users.Users
	hash, err := client.HashKV(ctx, m.ClientURL, 0)
	check(t, err)
	if hash.Hash == 0 {
		t.Error("HashKV is 0")
	}
	list, err := client.MemberList(ctx)
	check(t, err)
	for _, l := range list.Members {
		if l.Name != m.Name || l.PeerURLs[0] != m.PeerURL || l.ClientURLs[0] != m.ClientURL {
			t.Errorf("member %+v", l)
		}
		f.members = append(f.members, fmt.Sprintf("learner=%v %d %d", l.IsLearner, len(l.PeerURLs), len(l.ClientURLs)))
	}
	return f
}

// grow adds a member to the cluster of the given member, and waits until the new member has the data.
func grow(t *testing.T, program string, first *proc.Member) {
	peer := "http://" + ports.Address(t)
	_, err := first.Client().MemberAdd(deadline(t), []string{peer})
	check(t, err)
	second := proc.Prepare(t, program, "n1", t.TempDir()+"/n1", peer, "--initial-cluster-state", "existing",
		"--initial-cluster", first.Name+"="+first.PeerURL+",n1="+peer)
	second.Restart()
	resp, err := second.Client().Get(deadline(t), "k39")
	check(t, err)
	if len(resp.Kvs) != 1 {
		t.Errorf("the new member answers %+v", resp)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
