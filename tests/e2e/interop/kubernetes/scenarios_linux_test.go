package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestScenarios runs all scenarios in one Kubernetes cluster, which takes long to start. Each has a namespace with its name.
func TestScenarios(t *testing.T) {
	p := startPlane(t)
	for name, scenario := range map[string]func(*release){
		"install":     (*release).install,
		"pods":        (*release).losePods,
		"node":        (*release).loseNode,
		"scale":       (*release).scale,
		"scale-ended": (*release).scaleWithEndedPod,
		"majority":    (*release).loseMajority,
		"rival":       (*release).foundSecondCluster,
		"update":      (*release).update,
		"mistakes":    (*release).upgradeWithMistakes,
		"stuck":       (*release).restartInStuckRollout,
		"repair":      (*release).repairInstallation,
		"restart":     (*release).restartAll,
		"secrets":     (*release).rotateSecrets,
		"backups":     (*release).restoreBackups,
		"unreadable":  (*release).waitForSnapshot,
		"parents":     (*release).parentCharts,
		"from-etcd":   (*release).replaceEtcd,
		"manual":      (*release).valuesOfManual,
		"etcd":        (*release).compareWithEtcd,
	} {
		t.Run(name, func(t *testing.T) {
			if name != "install" && name != "pods" && name != "backups" {
				longrun.Only(t)
			}
			t.Parallel()
			scenario(p.newRelease(t, name))
		})
	}
}

// install types the first commands of the manual.
func (r *release) install() {
	r.inside = true
	for _, block := range blocks(r.t, "sh")[1:3] { // with helm, and with kubectl; the first block builds the image
		out := ""
		for line := range strings.Lines(strings.ReplaceAll(block, "&&", "\n")) {
			words := strings.Fields(line)
			if command, isExec := strings.CutPrefix(line, "kubectl exec upkeep-0 -- upkeepctl "); isExec {
				out = r.ctl(0, strings.Fields(command)...)
			} else {
				r.run(words[0], words[1:]...)
			}
		}
		if out != "OK\n" {
			r.t.Errorf("these commands print %q:\n%s", out, block)
		}
		r.has(3)
		zones := map[string]bool{}
		for i := range 3 {
			node := r.pod(i).Spec.NodeName
			zones[strings.Replace(node, "node-3", "node-0", 1)] = true // these two are in the same zone
		}
		if len(zones) != 3 {
			r.t.Errorf("the pods are only in the zones of %v", zones)
		}
		if strings.HasPrefix(block, "helm") {
			// The volumes stay, and so must the members, although their pods are deleted together.
			manifest := filepath.Join(r.dir, "installed.yaml")
			if err := os.WriteFile(manifest, []byte(r.run("helm", "get", "manifest", "upkeep")), 0o600); err != nil {
				r.t.Fatal(err)
			}
			// On a busy machine, helm's own --wait sometimes fails at once, because the StatefulSet still exists.
			r.run("helm", "uninstall", "upkeep", "--cascade=foreground")
			r.run("kubectl", "wait", "--for=delete", "--timeout=3m", "--filename", manifest)
			r.has(0)
		}
	}
	if out := r.ctl(1, "get", "greeting", "--write-out=fields"); !strings.Contains(out, `"Version" : 2`) {
		r.t.Errorf("the second installation has not continued with the data of the first:\n%s", out)
	}
	// The root file system is read-only, but a compressed snapshot needs a temporary file.
	r.ctl(0, "snapshot", "save", "--compress", "/var/lib/upkeep/saved.db.zst")
	r.ctl(0, "snapshot", "status", "/var/lib/upkeep/saved.db.zst")

	r.inside = false
	if err := r.put("stranger"); err == nil || !strings.Contains(err.Error(), "own machines") {
		r.t.Errorf("a write from another address, without a choice in the values: %v", err)
	}
}

func (r *release) losePods() {
	r.deploy("")
	cluster := r.has(3)
	w := r.write()
	for _, lose := range []func(n int){
		func(n int) { r.deletePods(n) },
		func(n int) { r.deleteWithVolumes(n) },
		func(n int) { r.run("kubectl", "drain", r.pod(n).Spec.NodeName) },
	} {
		n := r.leader(3)
		old := r.pod(n)
		lose(n)
		w.Continues()
		r.replaced(n, old)
		if r.has(3) != cluster {
			r.t.Fatal("the pods have founded another cluster")
		}
	}
	w.Stop()
}

// loseNode switches the node of the leader off. The cloud provider then deletes its object, and Kubernetes replaces the pod a minute later.
func (r *release) loseNode() {
	r.deploy("")
	r.has(3)
	w := r.write()
	n := r.leader(3)
	old := r.pod(n)
	r.kubelet.power(old.Spec.NodeName, false)
	// While one member is missing, the disruption budget protects the others.
	r.markNotReady(old)
	wait.ForSuccess(r.t, "an eviction is refused", func() error {
		other := r.pod((n + 1) % 3)
		err := r.call(r.t.Context(), http.MethodPost, other.path()+"/eviction?dryRun=All",
			fmt.Appendf(nil, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, other.Metadata.Name), nil)
		if err == nil || !strings.Contains(err.Error(), "disruption budget") {
			return fmt.Errorf("the result is %v", err)
		}
		return nil
	})
	r.run("kubectl", "delete", "node", old.Spec.NodeName)
	w.Continues()
	r.replaced(n, old)
	r.has(3)
	w.Stop()
}

// markNotReady does for a pod on a lost node what the controller of nodes would do, which is off.
func (r *release) markNotReady(p *pod) {
	const status = `{"status": {"conditions": [{"type": "Ready", "status": "False"}]}}`
	must(r.t, r.call(r.t.Context(), http.MethodPatch, p.path()+"/status", []byte(status), nil))
}

func (r *release) scale() {
	const values = "{replicaCount: %d, extraEnvVars: [{name: UPKEEP_SETTLE, value: 1s}]}" // one promotion soon after the other
	r.deploy(fmt.Sprintf(values, 1))
	cluster := r.has(1)
	w := r.write()
	r.deploy(fmt.Sprintf(values, 3))
	r.has(3)
	for _, n := range []int{5, 3, 1, 3} { // at the end, the pods get the volumes of members that have left
		r.scaleTo(n)
		if r.has(n) != cluster {
			r.t.Fatal("the pods have founded another cluster")
		}
		w.Continues()
	}
	w.Stop()
	if n := r.started(); n != 7 {
		r.t.Errorf("%d pods have started, want 7: a change of the size must not restart any", n)
	}
	if out, err := r.tryCtl(0, "maintenance", "policy", "set", "--voters", "5"); err == nil || !strings.Contains(string(out), "kubectl scale") {
		r.t.Errorf("setting the number of voters: %v: %s", err, out)
	}
	r.scaleTo(0)
	r.has(0)
	r.scaleTo(3)
	r.has(3)
	w.Stop()
}

func (r *release) scaleTo(n int) {
	r.t.Helper()
	r.run("kubectl", "scale", "statefulset", r.name, fmt.Sprint("--replicas=", n))
}

// scaleWithEndedPod shrinks the cluster to one pod while another one cannot leave, because its node is off.
func (r *release) scaleWithEndedPod() {
	r.deploy("")
	r.has(3)
	w := r.write()
	r.connectedFor(5 * time.Second) // from then on, a member counts as healthy for as long as it seems connected
	ended := r.pod(1)
	if r.leader(3) == 1 {
		ended = r.pod(2)
	}
	r.kubelet.power(ended.Spec.NodeName, false)
	r.scaleTo(1)
	r.run("kubectl", "delete", "pod", ended.Metadata.Name, "--force", "--ignore-not-found")
	r.has(1)
	w.Continues()
	w.Stop()
}

// connectedFor waits until each of three members has been connected to both others for the given time.
func (r *release) connectedFor(least time.Duration) {
	r.t.Helper()
	wait.ForSuccess(r.t, "the members are connected", func() error {
		return r.with(r.podHost(0), func(ctx context.Context, c *clientv3.Client) error {
			status, err := upkeeppb.NewUpkeepClient(c.ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{})
			missing := 3 * 2
			for _, m := range status.GetMembers() {
				for _, contact := range m.Contacts {
					if time.Duration(contact.Connected) >= least {
						missing--
					}
				}
			}
			if err == nil && missing > 0 {
				err = fmt.Errorf("%d connections are missing or younger", missing)
			}
			return err
		})
	})
}

// loseMajority loses two of three volumes, and continues as the manual says.
func (r *release) loseMajority() {
	const values = "{forceNewClusterOn: '%s', extraEnvVars: [{name: UPKEEP_SETTLE, value: 1s}]}"
	r.deploy(fmt.Sprintf(values, ""))
	cluster := r.has(3)
	w := r.write()
	w.Stop()
	r.ctl(1, "get", "any key") // after this read, the pod has all writes
	r.deleteWithVolumes(0, 2)
	r.logs(0, "which has no quorum")
	r.deploy(fmt.Sprintf(values, "upkeep-1"))
	r.deletePods(1)
	r.rolledOut()
	if r.has(3) != cluster {
		r.t.Error("the pods have founded another cluster")
	}
	w.Stop()
}

// foundSecondCluster makes the mistake against which the manual warns: the first pod is alone, and has no data.
func (r *release) foundSecondCluster() {
	r.deploy("")
	cluster := r.has(3)
	r.scaleTo(0)
	r.run("kubectl", "delete", "pvc", "data-upkeep-0")
	r.has(0)
	r.scaleTo(1)
	r.has(1)
	r.scaleTo(3)
	r.logs(0, "there are two clusters")
	// The member logs the claim of any caller, but leaves the Service only for one that it knows as a pod.
	wait.ForSuccess(r.t, r.podName(0)+" leaves the Service", func() error {
		if r.passes(0, r.pod(0).Spec.Containers[0].ReadinessProbe) {
			return errors.New("it is ready")
		}
		return nil
	})
	r.isAliveButNotReady(0)
	r.deleteWithVolumes(0)
	if r.has(3) != cluster {
		r.t.Error("the wrong cluster has survived")
	}
}

// logs waits until the log of a pod contains a text.
func (r *release) logs(n int, text string) {
	r.t.Helper()
	wait.ForSuccess(r.t, fmt.Sprintf("%s logs %q", r.podName(n), text), func() error {
		if !strings.Contains(tail(r.pod(n).log(), 1000), text) {
			return errors.New("it does not")
		}
		return nil
	})
}

// update installs another image and a larger quota, which restarts one pod after the other.
func (r *release) update() {
	r.deploy("quotaBackendBytes: 1GiB")
	r.has(3)
	w := r.write()
	r.deploy("{image: {tag: next}, quotaBackendBytes: 4294967296}")
	r.rolledOut()
	r.has(3)
	w.Stop()
	if w.Failed() > 3 || r.started() != 6 {
		r.t.Errorf("%d writes have failed, and %d pods have started", w.Failed(), r.started())
	}
	if out := r.ctl(0, "endpoint", "status", "--cluster", "--write-out=json"); strings.Count(out, `"dbSizeQuota":4294967296`) != 3 {
		r.t.Errorf("not all members have the new quota: %s", out)
	}
}

func (r *release) restartAll() {
	r.deploy("")
	cluster := r.has(3)
	w := r.write()
	r.deletePods(0, 1, 2)
	r.has(3)
	w.Continues()

	for i := range 3 {
		r.kubelet.power(r.pod(i).Spec.NodeName, false)
	}
	before := r.pod(0).sandbox.Load()
	wait.ForSuccess(r.t, "all pods have ended", func() error {
		if r.pod(0).sandbox.Load() != nil || r.pod(1).sandbox.Load() != nil || r.pod(2).sandbox.Load() != nil {
			return errors.New("one still runs")
		}
		return nil
	})
	// One node returns first. Its member has no majority, but the probes must find it alive.
	r.kubelet.power(r.pod(0).Spec.NodeName, true)
	r.isAliveButNotReady(0)
	for i := range 3 {
		r.kubelet.power(r.pod(i).Spec.NodeName, true)
	}
	w.Continues()
	if r.has(3) != cluster || r.pod(0).sandbox.Load() == before {
		r.t.Error("the pods have founded another cluster, or have kept their addresses")
	}
	w.Stop()
}

// isAliveButNotReady waits until a pod passes its liveness probe, and checks that it does not pass its readiness probe.
func (r *release) isAliveButNotReady(n int) {
	r.t.Helper()
	wait.ForSuccess(r.t, r.podName(n)+" is alive", func() error {
		if !r.passes(n, r.pod(n).Spec.Containers[0].LivenessProbe) {
			return errors.New("its probe fails")
		}
		return nil
	})
	if r.passes(n, r.pod(n).Spec.Containers[0].ReadinessProbe) {
		r.t.Errorf("%s is ready", r.podName(n))
	}
}

func (r *release) passes(n int, probe *probeSpec) bool {
	s := r.pod(n).sandbox.Load()
	return s != nil && r.pod(n).passes(s, probe)
}

// valuesOfManual passes each example of the manual to helm lint, and to the API server in a dry run. Then it does so for all of them together.
func (r *release) valuesOfManual() {
	var all []string
	for _, block := range blocks(r.t, "yaml") {
		if !strings.HasPrefix(block, "dependencies:") {
			all = append(all, "--values="+r.file(block))
		}
	}
	if len(all) < 5 {
		r.t.Fatalf("%s has only %d examples", manual, len(all))
	}
	for _, values := range append(slices.Collect(slices.Chunk(all, 1)), all) {
		r.run("helm", append([]string{"lint", "--strict", chart}, values...)...)
		rendered := r.t.TempDir()
		r.run("helm", append([]string{"template", "upkeep", chart, "--output-dir", rendered}, values...)...)
		r.run("kubectl", "apply", "--dry-run=server", "--warnings-as-errors", "--recursive", "--filename", rendered)
	}
}
