package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

// callTimeout is long, because a write counts as failed after it, also on a busy machine.
const callTimeout = 15 * time.Second

// release is a StatefulSet of members in a namespace of its own, which has four nodes in three zones.
type release struct {
	*plane
	t         *testing.T
	namespace string
	config    string // the path of the kubeconfig
	name      string // of the StatefulSet

	// The credentials of clients.
	tls            *tls.Config
	user, password string
	// inside makes clients connect from the first pod.
	inside bool
}

// newRelease creates the namespace and the nodes. Pods there must meet the Pod Security Standard "restricted".
func (p *plane) newRelease(t *testing.T, namespace string) *release {
	r := &release{plane: p, t: t, namespace: namespace, config: p.kubeconfig(namespace), name: "upkeep"}
	p.create(t, "/api/v1/namespaces", `{"metadata": {"name": %q, "annotations": {"scheduler.alpha.kubernetes.io/node-selector": "owner=%[1]s"},
		"labels": {"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}}}`, namespace)
	for i := range 4 {
		p.create(t, "/api/v1/nodes", `{"metadata": {"name": %q, "labels": {"owner": %q, "kubernetes.io/hostname": %[1]q, "topology.kubernetes.io/zone": "z%[3]d"}},
			"status": {"capacity": {"cpu": "8", "memory": "16Gi", "pods": "20"}, "conditions": [{"type": "Ready", "status": "True"}]}}`,
			fmt.Sprint(namespace, "-node-", i), namespace, i%3)
	}
	t.Cleanup(r.finish)
	return r
}

// finish checks that no container has crashed or was killed by a probe, and switches the nodes off.
func (r *release) finish() {
	pods := r.kubelet.podsIn(r.namespace)
	for _, p := range pods {
		r.kubelet.power(p.Spec.NodeName, false)
		if n := p.crashes.Load(); n > 0 && p.Spec.Containers[0].Image != "etcd" {
			r.t.Errorf("the container of %s has crashed or was killed %d times", p.Metadata.Name, n)
		}
	}
	for _, p := range pods {
		if r.t.Failed() {
			r.t.Logf("the end of the log of %s:\n%s", p.Metadata.Name, tail(p.log(), 12))
		}
	}
}

// try executes kubectl or helm in the root directory of the project.
func (r *release) try(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, tool(r.t, program), args...)
	cmd.Dir, cmd.Env = proc.Root(r.t), []string{"KUBECONFIG=" + r.config, "HOME=" + r.dir, "GOGC=off"}
	var out []byte
	var err error
	r.space.Inside(func() { out, err = cmd.CombinedOutput() })
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (r *release) run(program string, args ...string) string {
	r.t.Helper()
	out, err := r.try(program, args...)
	must(r.t, err)
	return out
}

// deploy installs the chart, or upgrades it. values is YAML. Unless they say otherwise, every client is admitted.
func (r *release) deploy(values string, flags ...string) {
	r.t.Helper()
	_, err := r.tryDeploy(values, flags...)
	must(r.t, err)
}

func (r *release) tryDeploy(values string, flags ...string) (string, error) {
	return r.try("helm", append([]string{"upgrade", "--install", r.name, chart, "--set", "fullnameOverride=" + r.name,
		"--values", r.file("auth: {rbac: {create: false}}"), "--values", r.file(values)}, flags...)...)
}

// file returns the path of a new file with the given text.
func (r *release) file(text string) string {
	path := filepath.Join(r.t.TempDir(), "file")
	must(r.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (r *release) podName(n int) string { return fmt.Sprint(r.name, "-", n) }

// pod returns the newest pod with the given number.
func (r *release) pod(n int) *pod {
	r.t.Helper()
	for _, p := range slices.Backward(r.kubelet.podsIn(r.namespace)) {
		if p.Metadata.Name == r.podName(n) {
			return p
		}
	}
	r.t.Fatalf("%s has never run", r.podName(n))
	return nil
}

// tryCtl executes upkeepctl in a pod, with timeouts that suffice on a busy machine.
func (r *release) tryCtl(pod int, args ...string) ([]byte, error) {
	r.t.Helper()
	return r.pod(pod).exec(append([]string{"upkeepctl", "--dial-timeout=1m", "--command-timeout=2m"}, args...)...)
}

// ctl is like tryCtl, but fails the test if upkeepctl fails.
func (r *release) ctl(pod int, args ...string) string {
	r.t.Helper()
	out, err := r.tryCtl(pod, args...)
	if err != nil {
		r.t.Fatalf("upkeepctl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// serviceHost returns the name of the Service for clients, and podHost that of a pod.
func (r *release) serviceHost() string { return r.name + "." + r.namespace + ".svc.cluster.local" }
func (r *release) podHost(n int) string {
	return r.podName(n) + "." + r.name + "-headless." + r.namespace + ".svc.cluster.local"
}

// connect returns a client of a Service or a pod. The caller closes it.
func (r *release) connect(host string) (*clientv3.Client, error) {
	scheme := map[bool]string{false: "http://", true: "https://"}[r.tls != nil]
	return clientv3.New(clientv3.Config{
		Endpoints: []string{scheme + host + ":2379"}, TLS: r.tls, Username: r.user, Password: r.password, DialTimeout: r.dialTimeout(),
		Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(r.dialAsClient)},
	})
}

func (r *release) dialAsClient(ctx context.Context, target string) (net.Conn, error) {
	if !r.inside {
		return r.dial(ctx, target)
	}
	s := r.pod(0).sandbox.Load()
	if s == nil {
		return nil, errors.New("the first pod has no network")
	}
	return r.dialFrom(ctx, s.space, target)
}

// dialTimeout limits the time for logging in. Without a user, a client connects in the background.
func (r *release) dialTimeout() time.Duration {
	if r.user == "" {
		return 0
	}
	return callTimeout
}

// with calls do with a new client.
func (r *release) with(host string, do func(context.Context, *clientv3.Client) error) error {
	client, err := r.connect(host)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), callTimeout)
	defer cancel()
	return do(ctx, client)
}

// write starts a client of the Service that writes all the time.
func (r *release) write() *writes.Writer {
	r.t.Helper()
	return writes.Start(r.t, "written/", callTimeout, func() *clientv3.Client {
		client, err := r.connect(r.serviceHost())
		if err != nil {
			panic(err) // without a user, connect does not wait for the cluster
		}
		return client
	})
}

// has waits until exactly n pods exist and are ready, and until they are the voters of one cluster, with the same history. It returns the ID of
// the cluster.
func (r *release) has(n int) (cluster uint64) {
	r.t.Helper()
	began := time.Now()
	wait.ForSuccess(r.t, fmt.Sprint(n, " pods are ready and vote"), func() (err error) {
		cluster, err = r.check(n)
		return err
	})
	r.t.Logf("%d voters after %v", n, time.Since(began).Round(time.Second))
	return cluster
}

func (r *release) check(n int) (cluster uint64, err error) {
	var want, ready []string
	for i := range n {
		want = append(want, r.podName(i))
	}
	for _, p := range r.pods.all() {
		if p.Metadata.Namespace != r.namespace || !strings.HasPrefix(p.Metadata.Name, r.name+"-") {
			continue
		}
		if !p.isReady() || r.kubelet.isOff(p.Spec.NodeName) {
			return 0, fmt.Errorf("%s is not ready", p.Metadata.Name)
		}
		ready = append(ready, p.Metadata.Name)
	}
	if slices.Sort(ready); !slices.Equal(ready, want) {
		return 0, fmt.Errorf("the pods are %v", ready)
	}
	var first *clientv3.HashKVResponse
	for i := range n {
		err = errors.Join(err, r.with(r.podHost(i), func(ctx context.Context, c *clientv3.Client) error {
			list, err := c.MemberList(ctx)
			if err != nil {
				return err
			}
			var voters []string
			for _, m := range list.Members {
				voters = append(voters, m.Name+map[bool]string{true: " (learner)"}[m.IsLearner])
			}
			if slices.Sort(voters); !slices.Equal(voters, want) {
				return fmt.Errorf("%s lists the members %v", r.podName(i), voters)
			}
			var revision int64 // the newest one
			if first != nil {
				revision = first.HashRevision
			}
			hash, err := c.HashKV(ctx, c.Endpoints()[0], revision)
			switch {
			case err != nil:
				return err
			case first == nil:
				first, cluster = hash, hash.Header.ClusterId
			case hash.Hash != first.Hash || hash.Header.ClusterId != cluster:
				return fmt.Errorf("%s has the hash %v, and another member %v", r.podName(i), hash, first)
			}
			return nil
		}))
	}
	return cluster, err
}

// rolledOut waits until all pods have the current template.
func (r *release) rolledOut() {
	r.t.Helper()
	r.run("kubectl", "rollout", "status", "statefulset/"+r.name)
}

// started returns the number of members' pods that have ever started.
func (r *release) started() int {
	return len(slices.DeleteFunc(r.kubelet.podsIn(r.namespace), (*pod).isHook))
}

func (r *release) deletePods(pods ...int)        { r.deleteAll(false, pods...) }
func (r *release) deleteWithVolumes(pods ...int) { r.deleteAll(true, pods...) }

// deleteAll deletes the given pods, all at the same time, and waits until they have successors. `kubectl delete` may wait forever if a successor
// appears at the wrong moment.
func (r *release) deleteAll(withVolumes bool, pods ...int) {
	r.t.Helper()
	args, old := []string{"delete", "--wait=false", "--ignore-not-found"}, map[int]*pod{}
	for _, n := range pods {
		if old[n] = r.pod(n); withVolumes {
			args = append(args, "pvc/data-"+r.podName(n))
		}
	}
	for _, n := range pods {
		args = append(args, "pod/"+r.podName(n))
	}
	r.run("kubectl", args...)
	for n, p := range old {
		r.replaced(n, p)
	}
}

// replaced waits until a pod has a successor.
func (r *release) replaced(n int, old *pod) {
	r.t.Helper()
	wait.ForSuccess(r.t, r.podName(n)+" is replaced", func() error {
		if r.pod(n) == old {
			return errors.New("it has no successor")
		}
		return nil
	})
}

// leader returns the number of the pod that leads.
func (r *release) leader(pods int) (n int) {
	r.t.Helper()
	wait.ForSuccess(r.t, "a pod leads", func() error {
		n = (n + 1) % pods
		return r.with(r.podHost(n), func(ctx context.Context, c *clientv3.Client) error {
			status, err := c.Status(ctx, c.Endpoints()[0])
			if err == nil && status.Leader != status.Header.MemberId {
				err = errors.New("another member leads")
			}
			return err
		})
	})
	return n
}
