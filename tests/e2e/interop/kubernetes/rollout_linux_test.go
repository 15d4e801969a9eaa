package kubernetes

import (
	"errors"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// upgradeWithMistakes checks that an image or a setting with which no member could start reaches no pod.
func (r *release) upgradeWithMistakes() {
	r.deploy("")
	r.has(3)
	w := r.write()
	for _, values := range []string{
		"image: {tag: unpublished}",
		"extraEnvVars: [{name: ETCD_PEER_TRUSTED_CA_FILE, value: /missing.pem}]",
		"extraEnvVars: [{name: ETCD_USERS_FILE, value: /users.yaml}]",
	} {
		if out, err := r.tryDeploy(values, "--timeout=20s"); err == nil || !strings.Contains(out, "trial-upkeep") {
			r.t.Fatalf("an upgrade with %s: %v: %s", values, err, out)
		}
	}
	pods := r.kubelet.podsIn(r.namespace)
	if log := tail(pods[len(pods)-1].log(), 10); !strings.Contains(log, "did you mean UPKEEP_USERS_FILE?") {
		r.t.Errorf("the trial does not name the mistake: %s", log)
	}
	r.deploy("pdb: {create: false}")
	if !slices.Equal(r.kubelet.podsIn(r.namespace), pods) || r.started() != 3 {
		r.t.Error("a pod was replaced, or an upgrade with the same image and settings had a trial")
	}
	r.deploy("image: {tag: next}")
	r.rolledOut()
	r.has(3)
	w.Stop()
}

// restartInStuckRollout restarts a member while the last pod cannot start with a new image. Depending on its version,
// Kubernetes then gives this image to the other pods, too. A rollback must bring back the cluster with all writes.
func (r *release) restartInStuckRollout() {
	r.deploy("")
	cluster := r.has(3)
	w := r.write()
	w.Stop()
	last := r.pod(2)
	r.deploy("image: {tag: unpublished}", "--no-hooks")
	r.replaced(2, last)
	second := r.pod(1)
	r.kubelet.power(second.Spec.NodeName, false)
	r.markNotReady(second)
	wait.ForSuccess(r.t, "the first pod has noticed that quorum is lost", func() error {
		if first, _ := r.pods.get(r.namespace, r.podName(0)); first.isReady() {
			return errors.New("it is ready")
		}
		return nil
	})
	r.kubelet.power(second.Spec.NodeName, true)
	r.run("helm", "rollback", r.name, "1")
	for n := range 3 { // as the manual says
		if p := r.pod(n); strings.HasSuffix(p.Spec.Containers[0].Image, ":unpublished") {
			r.run("kubectl", "delete", "pod", p.Metadata.Name, "--wait=false", "--ignore-not-found")
		}
	}
	r.rolledOut()
	if r.has(3) != cluster {
		r.t.Error("the pods have founded another cluster")
	}
	w.Stop()
}
