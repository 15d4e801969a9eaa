package mixed

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestVersions upgrades and downgrades members of etcd one by one, with a member of Upkeep among them that sometimes
// leads. The cluster version and the storage version must change in the same way as with etcd only.
func TestVersions(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	// etcd 3.5 writes entries of the v2 store to the log, and etcd 3.7 does not start if the log contains any. Frequent
	// snapshots remove these entries from the log in time.
	c := proc.Start(t, proc.Peer(t, "etcd-3.5"), 3, "--strict-reconfig-check=false", "--snapshot-count=50")
	w := startWriter(t, c)
	ours, theirs := c.Members[0], c.Members[1:]
	become := func(version string) {
		t.Helper()
		if *onlyEtcds {
			change(ours, ourProgram(t, version))
		}
		for _, m := range theirs {
			change(m, proc.Peer(t, version))
		}
	}
	change(ours, ourProgram(t, "etcd-3.5"))
	c.MoveLeader(c.Client(), ours)
	w.check("Upkeep leads members of 3.5")
	change(ours, proc.Peer(t, "etcd-3.5"))
	w.check("all are of 3.5 again")
	change(ours, ourProgram(t, "etcd-3.5"))
	atVersion(t, c, "3.5")

	become("etcd-3.6")
	atVersion(t, c, "3.6")
	c.MoveLeader(c.Client(), ours)
	become("etcd")
	atVersion(t, c, "3.7")
	w.check("etcd is upgraded to 3.7")

	downgrade(t, c, clientv3.DowngradeValidate, "3.6")
	downgrade(t, c, clientv3.DowngradeEnable, "3.6")
	atVersion(t, c, "3.6")
	downgrade(t, c, clientv3.DowngradeCancel, "3.6")
	atVersion(t, c, "3.7")
	for _, end := range []struct {
		program, version string
		leader           *proc.Member
	}{{"etcd-3.6", "3.6", theirs[0]}, {"etcd-3.5", "3.5", ours}} {
		downgrade(t, c, clientv3.DowngradeEnable, end.version)
		atVersion(t, c, end.version)
		become(end.program)
		c.MoveLeader(c.Client(), end.leader) // completes the downgrade
		wait.Until(t, "the downgrade to "+end.version+" is complete", func() bool { return !downgrading(t, ours) })
		atVersion(t, c, end.version)
		w.check("etcd is downgraded to " + end.version)
	}
}

// atVersion waits until every member reports the given cluster version and, from 3.6 on, the same storage version.
func atVersion(t *testing.T, c *proc.Cluster, version string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, m := range c.Members {
		client, last := m.Client(), ""
		defer func() {
			if t.Failed() {
				t.Logf("%s: %s", m.Name, last)
			}
		}()
		wait.Until(t, m.Name+" is in a cluster of "+version, func() bool {
			status, err := client.Status(ctx, m.ClientURL)
			if err != nil {
				return false
			}
			cluster, err := clusterVersion(ctx, m)
			last = fmt.Sprintf("cluster %s, storage %s, %v", cluster, status.StorageVersion, err)
			return cluster == version+".0" && (version == "3.5" || status.StorageVersion == version+".0")
		})
	}
}

func downgrade(t *testing.T, c *proc.Cluster, action clientv3.DowngradeAction, version string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if _, err := c.Client().Downgrade(ctx, action, version); err != nil {
		t.Fatalf("downgrade to %s, action %v: %v", version, action, err)
	}
}

func clusterVersion(ctx context.Context, m *proc.Member) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.ClientURL+"/version", nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var versions struct{ EtcdCluster string }
	err = json.NewDecoder(response.Body).Decode(&versions)
	return versions.EtcdCluster, err
}

// downgrading reports whether a downgrade is enabled.
func downgrading(t *testing.T, m *proc.Member) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	status, err := m.Client().Status(ctx, m.ClientURL)
	return err != nil || status.DowngradeInfo.GetEnabled()
}
