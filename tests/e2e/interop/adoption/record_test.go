package adoption

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
)

var record = flag.Bool("record", false, "record the directories of etcd 3.4 in server/cluster/boot/testdata anew")

// TestRecordEtcd34 records data directories of etcd 3.4 for the tests of server/cluster/boot, and the contents of these
// directories according to etcd. The members have the same names and peer URLs as those of package cluster. After `make
// bin/peer/etcd-3.4`, run
//
//	go test ./tests/e2e/interop/adoption -run TestRecordEtcd34 -record
func TestRecordEtcd34(t *testing.T) {
	if !*record {
		t.Skip("records only with -record")
	}
	for name, flags := range map[string][]string{"plain": nil, "snapshots": {"--snapshot-count=5"}} {
		t.Run(name, func(t *testing.T) {
			c := startRecorded(t, 1, flags...)
			for i := range 12 {
				must(c.Client().Put(t.Context(), fmt.Sprint("k", i), "v"))
			}
			c.Stop()
			keep(t, c, name)
		})
	}
	t.Run("killed", func(t *testing.T) {
		// The database is written only at raft snapshots. Much of the data, such as passwords in plain text, is therefore only in the log.
		c := startRecorded(t, 1, "--snapshot-count=25", "--backend-batch-interval=1h")
		recordHistory(t, c.Client())
		must(c.Client().UserAdd(t.Context(), "late", "latepw"))
		id := must(c.Client().Status(t.Context(), c.Members[0].ClientURL)).Header.MemberId
		must(pb.NewMaintenanceClient(c.Client().ActiveConnection()).Alarm(t.Context(), &pb.AlarmRequest{
			Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE,
		}))
		c.Kill()
		keep(t, c, "killed")
	})
	t.Run("three", func(t *testing.T) {
		c := startRecorded(t, 3, "--snapshot-count=25")
		recordHistory(t, c.Client())
		lagging, running := c.Members[2], c.Members[0]
		if status := must(lagging.Client().Status(t.Context(), lagging.ClientURL)); status.Leader == status.Header.MemberId {
			lagging, running = running, lagging // do not kill the leader, which would cause an election
		}
		lagging.Kill()
		for i := range 10 {
			must(running.Client().Put(t.Context(), fmt.Sprint("late", i), "v"))
		}
		c.Kill()
		keep(t, c, "three")
	})
	t.Run("restored", func(t *testing.T) {
		c := startRecorded(t, 1)
		must(c.Client().Put(t.Context(), "k", "v"))
		c.Stop()
		// After a restore, the list of members is in the raft snapshot file, but not in the database.
		m, dir := c.Members[0], filepath.Join(t.TempDir(), "restored")
		restore := exec.Command(proc.Peer(t, "etcdctl-3.4"), "snapshot", "restore", filepath.Join(m.DataDir, "member", "snap", "db"),
			"--skip-hash-check", "--name="+m.Name, "--data-dir="+dir, "--initial-cluster="+m.Name+"="+m.PeerURL,
			"--initial-advertise-peer-urls="+m.PeerURL)
		restore.Env = append(os.Environ(), "ETCDCTL_API=3")
		proc.Run(t, restore)
		m.Replace(proc.Peer(t, "etcd-3.4"), dir)
		keep(t, c, "restored")
	})
	t.Run("v2 keys", func(t *testing.T) {
		c := startRecorded(t, 1, "--enable-v2")
		put, err := http.NewRequestWithContext(t.Context(), http.MethodPut, c.Members[0].ClientURL+"/v2/keys/old", strings.NewReader("value=v"))
		if err != nil {
			t.Fatal(err)
		}
		put.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := http.DefaultClient.Do(put)
		if err != nil || resp.StatusCode != http.StatusCreated {
			t.Fatalf("%v, %v", resp, err)
		}
		resp.Body.Close()
		c.Stop()
		keep(t, c, "v2keys")
	})
}

func startRecorded(t *testing.T, n int, flags ...string) *proc.Cluster {
	var urls []string
	for _, m := range cluster.Founders(n) {
		urls = append(urls, m.PeerURLs[0])
	}
	c := proc.PrepareCluster(t, proc.Peer(t, "etcd-3.4"), urls, append(flags, "--strict-reconfig-check=false")...)
	c.Restart()
	return c
}

// recordHistory writes at least one record to every bucket of the database.
func recordHistory(t *testing.T, client *clientv3.Client) {
	ctx := t.Context()
	for i := range 30 {
		must(client.Put(ctx, fmt.Sprint("k", i%7), fmt.Sprint(i)))
	}
	must(client.Delete(ctx, "k3"))
	must(client.Compact(ctx, 20))
	lease := must(client.Grant(ctx, 1e6))
	must(client.Put(ctx, "leased", "v", clientv3.WithLease(lease.ID)))
	removed := must(client.MemberAddAsLearner(ctx, []string{"http://127.0.1.7:2380"}))
	finishChange(t, ctx, client)
	must(client.MemberRemove(ctx, removed.Member.ID))
	finishChange(t, ctx, client)
	learner := must(client.MemberAddAsLearner(ctx, []string{"http://127.0.1.8:2380"}))
	finishChange(t, ctx, client)
	must(client.MemberUpdate(ctx, learner.Member.ID, []string{"http://127.0.1.9:2380"}))
	must(client.RoleAdd(ctx, "reader"))
	must(client.RoleGrantPermission(ctx, "reader", "k", "l", clientv3.PermissionType(clientv3.PermRead)))
	must(client.UserAdd(ctx, "ann", "annpw"))
	must(client.UserGrantRole(ctx, "ann", "reader"))
	for i := range 10 {
		must(client.Put(ctx, fmt.Sprint("k", i), "new"))
	}
}

// must panics on an error, which ends the recording.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keep stores the directories of stopped members. Then it starts the members again, and stores the contents of the cluster as text.
func keep(t *testing.T, c *proc.Cluster, name string) {
	to := filepath.Join(proc.Root(t), "server", "cluster", "boot", "testdata", "etcd-3.4", name)
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		if err := recorded.Pack(m.DataDir, to+"-"+m.Name+".tar.gz"); err != nil {
			t.Fatal(err)
		}
	}
	c.Restart()
	text, err := recorded.Describe(context.Background(), c.Client(), c.Members[0].ClientURL)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to+".txt", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
