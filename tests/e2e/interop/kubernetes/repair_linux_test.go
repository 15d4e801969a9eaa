package kubernetes

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// repairInstallation corrects the mistakes of a first installation with upgrades, and with the commands that the chart and the log name.
func (r *release) repairInstallation() {
	const cheapHashes = "extraEnvVars: [{name: ETCD_BCRYPT_COST, value: '4'}]\n"
	const withPassword = cheapHashes + "auth: {rbac: {create: true, rootPassword: secret}}\n"
	r.deploy(withPassword + "image: {tag: unpublished}")
	r.scheduled(3)
	r.deploy(withPassword)
	r.user, r.password = "root", "secret"
	cluster := r.has(3)

	r.scaleTo(1)
	r.has(1)
	const larger = cheapHashes + "persistence: {size: 9Gi}\n"
	out, err := r.tryDeploy(larger)
	if err == nil || !strings.Contains(out, "delete statefulset upkeep --cascade=orphan") {
		r.t.Errorf("an upgrade with larger volumes: %v: %s", err, out)
	}

	// This upgrade keeps the size. It removes the file of users, as a rollback would.
	old := r.pod(0)
	if out, err := r.tryDeploy(cheapHashes); err != nil || !strings.Contains(out, "auth disable") {
		r.t.Errorf("the notes do not say that the passwords stay: %v\n%s", err, out)
	}
	r.replaced(0, old)
	r.logs(0, "clients still need passwords")
	r.ctl(0, "--user", "root:secret", "auth", "disable")
	r.user, r.password = "", ""
	if r.has(1) != cluster {
		r.t.Error("the pods have founded another cluster")
	}
}

// waitForSnapshot starts from a snapshot on a volume whose permissions Kubernetes does not change, such as NFS.
func (r *release) waitForSnapshot() {
	dir := r.claim("snapshots")
	must(r.t, shareWith(securitySpec{FSGroup: 1001}, dir))
	must(r.t, os.WriteFile(filepath.Join(dir, "etcd.db"), nil, 0o600))
	r.deploy(`{replicaCount: 1, extraEnvVars: [{name: UPKEEP_FOUND_FROM, value: /snapshot/etcd.db}],
		extraVolumes: [{name: snapshot, persistentVolumeClaim: {claimName: snapshots}}], extraVolumeMounts: [{name: snapshot, mountPath: /snapshot}]}`)
	r.scheduled(1)
	r.logs(0, "chmod a+r")
}

// scheduled waits until n pods have got a node.
func (r *release) scheduled(n int) {
	r.t.Helper()
	wait.ForSuccess(r.t, "the pods have nodes", func() error {
		if r.started() < n {
			return os.ErrNotExist
		}
		return nil
	})
}
