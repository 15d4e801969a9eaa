package kubernetes

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// claim creates a claim that all pods can mount, and returns its directory.
func (r *release) claim(name string) (dir string) {
	r.create(r.t, "/api/v1/namespaces/"+r.namespace+"/persistentvolumeclaims",
		`{"metadata": {"name": %q}, "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}`, name)
	wait.ForSuccess(r.t, "the claim exists", func() error {
		c, found := r.claims.get(r.namespace, name)
		if !found {
			return os.ErrNotExist
		}
		dir = r.claimDir(c)
		return os.MkdirAll(dir, 0o700)
	})
	return dir
}

// restoreBackups loses all volumes. The pods wait instead of founding an empty cluster, until the values say what to restore.
func (r *release) restoreBackups() {
	r.claim("backups")
	r.deploy("{backup: {existingClaim: backups}, extraEnvVars: [{name: UPKEEP_SETTLE, value: 1s}]}")
	earlier := r.has(3)
	w := r.write()
	w.Stop()
	r.ctl(0, "backup", "run")
	old := []*pod{r.pod(0), r.pod(1), r.pod(2)}
	r.scaleTo(0)
	r.run("kubectl", "delete", "pvc", "data-upkeep-0", "data-upkeep-1", "data-upkeep-2")
	r.scaleTo(3)
	for n, p := range old {
		r.replaced(n, p)
	}
	r.logs(0, "set --found-from /backups/upkeep")
	r.isAliveButNotReady(0)

	// A rolling update would wait for the last pod.
	r.deploy("{backup: {existingClaim: backups}, startFromSnapshot: {enabled: true, from: /backups/upkeep},\n" +
		"extraEnvVars: [{name: UPKEEP_SETTLE, value: 1s}]}")
	r.deletePods(0, 1, 2)
	restored := r.has(3)
	w.Stop()
	if restored == earlier {
		r.t.Error("the restored cluster has the ID of the earlier one")
	}
	r.ctl(0, "backup", "run") // the restored cluster continues in the same repository
	// The pod that has restored the backup loses its volume. It must join the others, and not restore the backup again.
	r.ctl(0, "put", "later", "1")
	r.deleteWithVolumes(0)
	if r.has(3) != restored || r.ctl(0, "get", "later") != "later\n1\n" {
		r.t.Error("the backup was restored again")
	}
}

// parentCharts installs charts that include this one in place of Bitnami's, with the values of APISIX and of Milvus.
func (r *release) parentCharts() {
	parent := r.t.TempDir()
	must(r.t, os.CopyFS(parent, os.DirFS("testdata/parent")))
	must(r.t, os.Mkdir(filepath.Join(parent, "charts"), 0o700))
	must(r.t, os.Symlink(filepath.Join(proc.Root(r.t), chart), filepath.Join(parent, "charts", "upkeep")))
	// APISIX switches the security context of the container off.
	r.run("kubectl", "label", "namespace", r.namespace, "--overwrite", "pod-security.kubernetes.io/enforce=baseline")
	for _, name := range []string{"apisix", "milvus"} {
		r.run("helm", "install", name, parent, "--values", "tests/e2e/interop/kubernetes/testdata/"+name+".yaml")
	}
	for _, name := range []string{"apisix", "milvus"} {
		r.name, r.user, r.password = name+"-etcd", "", ""
		settings, _ := r.maps.get(r.namespace, name) // as the parent chart passes them to its program
		if secret := settings.Data["secret"]; secret != "" {
			r.user, r.password = "root", r.secret(secret, "etcd-root-password")
		}
		r.has(3)
		hosts := strings.Fields(settings.Data["hosts"])
		if len(hosts) != 4 {
			r.t.Fatalf("the program of %s connects to %v", name, hosts)
		}
		for _, host := range hosts {
			must(r.t, r.with(host, func(ctx context.Context, c *clientv3.Client) error {
				_, err := c.Put(ctx, "/"+name, host)
				return err
			}))
		}
	}
	if out := r.ctl(0, "endpoint", "status", "--write-out=json"); !strings.Contains(out, `"dbSizeQuota":4294967296`) {
		r.t.Errorf("the quota of Milvus does not apply: %s", out)
	}
}

// startEtcd starts three members of etcd, in a StatefulSet with the name store.
func (r *release) startEtcd() (cluster uint64) {
	r.name = "store"
	r.run("helm", "install", r.name, "tests/e2e/interop/kubernetes/testdata/etcd")
	return r.has(3)
}

// replaceEtcd moves the data of etcd in both ways that the manual describes: from a snapshot, and member by member.
func (r *release) replaceEtcd() {
	cluster := r.startEtcd()
	must(r.t, r.put("before"))
	snapshots := r.claim("snapshots")
	must(r.t, shareWith(securitySpec{FSGroup: 1001}, snapshots)) // as for the pod in which etcdctl saves the snapshot
	file, err := os.OpenFile(filepath.Join(snapshots, "etcd.db"), os.O_CREATE|os.O_WRONLY, 0o600)
	must(r.t, err)
	defer file.Close()
	must(r.t, r.with(r.podHost(r.leader(3)), func(ctx context.Context, c *clientv3.Client) error {
		snapshot, err := c.SnapshotWithVersion(ctx)
		if err == nil {
			_, err = io.Copy(file, snapshot.Snapshot)
		}
		return err
	}))
	copied := *r
	copied.name = "copy"
	copied.deploy("startFromSnapshot: {enabled: true, existingClaim: snapshots, snapshotFilename: etcd.db}")

	w := r.write()
	r.run("kubectl", "delete", "statefulset", r.name, "--cascade=orphan")
	out, err := r.try("helm", "upgrade", r.name, chart, "--set", "nameOverride=etcd,fullnameOverride="+r.name)
	if err == nil || !strings.Contains(out, "set auth.rbac.create") {
		r.t.Fatalf("an upgrade that would cut off the clients of etcd: %v: %s", err, out)
	}
	r.deploy("nameOverride: etcd")
	r.rolledOut()
	if r.has(3) != cluster || !strings.Contains(r.ctl(0, "maintenance", "status"), "3 answer, and 3 are wanted") {
		r.t.Error("the cluster has another ID, or does not look after its members")
	}
	w.Stop()

	copied.has(3)
	if out := copied.ctl(2, "get", "before", "--keys-only"); !strings.HasPrefix(out, "before") {
		r.t.Errorf("the copy has the keys %q", out)
	}
}

// compareWithEtcd logs how a plain StatefulSet of etcd does in some of the scenarios. Each failure takes a minute, so only long runs do this.
func (r *release) compareWithEtcd() {
	longrun.Only(r.t)
	outcome := func(scenario string, pods int) error {
		var err error
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
			if _, err = r.check(pods); err == nil {
				break
			}
		}
		r.t.Logf("%s: problem: %v; a put returns: %v", scenario, err, r.put("key"))
		return err
	}
	r.startEtcd()
	r.deletePods(r.leader(3))
	must(r.t, outcome("delete a pod", 3))
	r.deletePods(0, 1, 2)
	must(r.t, outcome("delete all pods", 3))
	r.scaleTo(5)
	_ = outcome("scale to 5", 5)
	r.scaleTo(1)
	_ = outcome("scale to 1", 1)
	r.scaleTo(3)
	r.has(3)
	r.deleteWithVolumes(1)
	_ = outcome("delete a pod with its volume", 3)
}
