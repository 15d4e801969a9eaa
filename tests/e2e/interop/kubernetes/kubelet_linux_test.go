package kubernetes

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

// tick is the interval at which the kubelet looks for changes.
const tick = 100 * time.Millisecond

// kubelet runs the pods of all nodes. A pod has one container.
type kubelet struct {
	images    map[string]image
	addresses atomic.Int32 // the number of addresses that were given out; none is used twice

	mu struct {
		sync.Mutex
		pods []*pod          // all that it has started, oldest first
		off  map[string]bool // the nodes without power
	}
}

func startKubelet(p *plane) *kubelet {
	upkeep := image{[]string{proc.Build(p.t, "upkeep"), proc.Build(p.t, "upkeepctl")}, 65532}
	k := &kubelet{images: map[string]image{
		"ghcr.io/upkeep-kv/upkeep:" + server.Version: upkeep,
		"ghcr.io/upkeep-kv/upkeep:next":              upkeep,
		"etcd":                                       {[]string{proc.Peer(p.t, "etcd")}, 1001},
	}}
	k.mu.off = map[string]bool{}
	p.running.Go(func() {
		for started := map[string]bool{}; routine.Sleep(p.ctx, tick) == nil; {
			for _, object := range p.pods.all() {
				if uid := object.Metadata.UID; object.Spec.NodeName != "" && !started[uid] {
					started[uid] = true
					one := &pod{podObject: object, plane: p, dir: filepath.Join(p.dir, "pods", uid)}
					k.mu.Lock()
					k.mu.pods = append(k.mu.pods, one)
					k.mu.Unlock()
					p.running.Go(one.run)
				}
			}
		}
	})
	return k
}

// power switches a node off or on. When it returns, its pods get other addresses.
func (k *kubelet) power(node string, on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.off[node] = !on
}

func (k *kubelet) isOff(node string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.off[node]
}

// podsIn returns all pods that have ever run in a namespace, oldest first.
func (k *kubelet) podsIn(namespace string) []*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(k.mu.pods), func(p *pod) bool { return p.Metadata.Namespace != namespace })
}

// pod is a pod on a node.
type pod struct {
	podObject // as it was when the pod was scheduled
	plane     *plane
	dir       string
	account   struct{ Status struct{ Token string } } // owned by run

	sandbox atomic.Pointer[sandbox] // nil while the pod has no network
	// crashes counts how often the container has ended although nobody has asked for it, or was killed.
	crashes atomic.Int32
}

// sandbox is what a pod keeps when its container restarts.
type sandbox struct {
	space   *netns.Namespace
	address string
	volumes map[string]string
}

func (p *pod) log() string { return filepath.Join(p.dir, "log") }

// state returns whether the pod exists, and its grace period if it is being deleted.
func (p *pod) state() (exists bool, grace *int) {
	now, found := p.plane.pods.get(p.Metadata.Namespace, p.Metadata.Name)
	return found && now.Metadata.UID == p.Metadata.UID, now.Metadata.DeletionGracePeriodSeconds
}

// mayRun reports whether the container of the pod is to run now.
func (p *pod) mayRun() bool {
	exists, grace := p.state()
	return exists && grace == nil && !p.plane.kubelet.isOff(p.Spec.NodeName) && p.plane.ctx.Err() == nil
}

// run runs the pod until it is deleted.
func (p *pod) run() {
	ended := false
	for ctx := p.plane.ctx; routine.Sleep(ctx, tick) == nil; {
		switch exists, grace := p.state(); {
		case !exists:
			return
		case p.plane.kubelet.isOff(p.Spec.NodeName):
		case grace != nil:
			_ = p.plane.call(ctx, http.MethodDelete, p.path(), // if this fails, the pod still exists in the next round
				fmt.Appendf(nil, `{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID), nil)
		case p.plane.kubelet.images[p.Spec.Containers[0].Image].programs == nil: // the pod stays pending
		case p.isHook():
			if !ended {
				ended = p.runOnce()
			}
		default:
			volumes, err := p.prepareVolumes()
			if err != nil {
				continue // until its Secrets exist
			}
			if err := p.runSandbox(volumes); err != nil {
				p.plane.t.Errorf("pod %s/%s: %v", p.Metadata.Namespace, p.Metadata.Name, err)
				return
			}
		}
	}
}

// isHook reports whether the pod runs one command for Helm, instead of a member.
func (p *pod) isHook() bool { return p.Spec.RestartPolicy == "Never" }

// runOnce runs the container of a hook to its end, and reports whether the API server has accepted the result.
func (p *pod) runOnce() bool {
	cmd, err := p.command(nil, "127.0.0.1")
	var out []byte
	if err == nil {
		p.plane.space.Inside(func() { out, err = cmd.CombinedOutput() })
	}
	phase := map[bool]string{true: "Succeeded", false: "Failed"}[err == nil]
	status := fmt.Appendf(nil, `{"status": {"phase": %q}}`, phase)
	return os.WriteFile(p.log(), out, 0o600) == nil &&
		p.plane.call(p.plane.ctx, http.MethodPatch, p.path()+"/status", status, nil) == nil
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

// runSandbox gives the pod a network, and starts its container again and again.
func (p *pod) runSandbox(volumes map[string]string) error {
	n := p.plane.kubelet.addresses.Add(1)
	space, err := p.plane.space.Attach(fmt.Sprint("pod", n))
	if err != nil {
		return err
	}
	defer space.Close()
	s := &sandbox{space, fmt.Sprintf("10.244.%d.%d", 1+n/250, 1+n%250), volumes}
	err = space.IP("address add " + s.address + "/16 dev eth0")
	p.sandbox.Store(s)
	defer p.sandbox.Store(nil)
	for err == nil && p.mayRun() {
		if err = p.runContainer(s); err == nil && p.mayRun() {
			p.crashes.Add(1)
			p.report(s, false)
			_ = routine.Sleep(p.plane.ctx, time.Second) // mayRun checks the context
		}
	}
	return err
}

// runContainer returns when the container has ended.
func (p *pod) runContainer(s *sandbox) error {
	cmd, err := p.command(s.volumes, s.address)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(p.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if s.space.Inside(func() { err = cmd.Start() }); err != nil {
		return err
	}
	alive, ended := context.WithCancel(context.Background())
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { _ = cmd.Wait(); ended() }) // the log says why
	p.report(s, false)
	parts.Go(func() { p.probe(alive, s, cmd) })
	for p.mayRun() && routine.Sleep(alive, tick) == nil {
		_ = p.refreshVolumes() // the files stay if their Secret is deleted
	}
	if exists, grace := p.state(); exists && grace != nil && !p.plane.kubelet.isOff(p.Spec.NodeName) {
		_ = routine.Sleep(alive, time.Duration(p.Spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds)*time.Second) // ends early with the process
		_ = cmd.Process.Signal(syscall.SIGTERM)                                                                   // fails if the process has ended
		if routine.Sleep(alive, time.Duration(*grace)*time.Second) == nil {
			p.crashes.Add(1)
		}
	} else if p.plane.kubelet.isOff(p.Spec.NodeName) {
		err = s.space.IP("link set eth0 down") // so that the others get no answer at all
	}
	_ = cmd.Process.Kill() // fails if the process has ended
	return err
}

// probe runs the probes of a container until ctx ends.
func (p *pod) probe(ctx context.Context, s *sandbox, cmd *exec.Cmd) {
	spec := p.Spec.Containers[0]
	killUnless := func(ok bool) bool {
		if !ok {
			_ = cmd.Process.Kill() // fails if the process has ended
		}
		return ok
	}
	if spec.StartupProbe != nil {
		p.repeat(ctx, s, spec.StartupProbe, func(ok bool) bool { killUnless(ok); return false })
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	if spec.LivenessProbe != nil {
		liveness.Go(func() { p.repeat(ctx, s, spec.LivenessProbe, killUnless) })
	}
	reported := false
	p.repeat(ctx, s, spec.ReadinessProbe, func(ready bool) bool {
		if ready != reported && p.report(s, ready) {
			reported = ready
		}
		return true
	})
}

// repeat runs a probe, and calls result after each success, and after too many failures in a row. It ends when result returns false.
func (p *pod) repeat(ctx context.Context, s *sandbox, probe *probeSpec, result func(ok bool) bool) {
	for failures := 0; ctx.Err() == nil; _ = routine.Sleep(ctx, time.Duration(probe.PeriodSeconds)*time.Second) {
		if failures++; p.passes(s, probe) {
			failures = 0
		}
		if (failures == 0 || failures >= probe.FailureThreshold) && (ctx.Err() != nil || !result(failures == 0)) {
			return
		}
	}
}

// passes runs a probe once.
func (p *pod) passes(s *sandbox, probe *probeSpec) bool {
	client := http.Client{Timeout: time.Duration(probe.TimeoutSeconds) * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.plane.space.Dial(ctx, address)
		},
	}}
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == probe.HTTPGet.Port {
			response, err := client.Get(fmt.Sprintf("http://%s:%d%s", s.address, port.ContainerPort, probe.HTTPGet.Path))
			return err == nil && response.Body.Close() == nil && response.StatusCode < 400
		}
	}
	return false
}

// report writes the status of the pod, and reports whether this has succeeded.
func (p *pod) report(s *sandbox, ready bool) bool {
	return p.plane.call(p.plane.ctx, http.MethodPatch, p.path()+"/status", fmt.Appendf(nil, `{"metadata": {"uid": %q}, "status": {"phase": "Running",
		"podIP": %q, "podIPs": [{"$patch": "replace"}, {"ip": %[2]q}], "conditions": [{"type": "Ready", "status": %[3]q, "lastTransitionTime": %[4]q}],
		"containerStatuses": [{"name": %[5]q, "state": {"running": {}}}]}}`,
		p.Metadata.UID, s.address, map[bool]string{true: "True", false: "False"}[ready], time.Now().UTC().Format(time.RFC3339),
		p.Spec.Containers[0].Name), nil) == nil
}

// exec executes a command in the container of the pod, like `kubectl exec`.
func (p *pod) exec(args ...string) (out []byte, err error) {
	s := p.sandbox.Load()
	if s == nil {
		return nil, fmt.Errorf("%s does not run", p.Metadata.Name)
	}
	cmd, err := p.command(s.volumes, s.address, args...)
	if err == nil {
		s.space.Inside(func() { out, err = cmd.CombinedOutput() })
	}
	return out, err
}
