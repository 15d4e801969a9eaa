package kubernetes

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/netns"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

const (
	// gateway is the address of the bridge between the pods. The API server and DNS listen there.
	gateway = "10.244.0.1"
	apiPort = "6443"
	// patience is the timeout for everything that Kubernetes and the members do by themselves.
	patience = 4 * time.Minute
)

// plane is a Kubernetes cluster in a network of its own.
type plane struct {
	t     *testing.T
	dir   string
	space *netns.Namespace
	ca    *certs.Authority
	token string // of the administrator
	http  *http.Client

	ctx     context.Context // ends with the test
	running sync.WaitGroup

	pods      *mirror[podObject]
	secrets   *mirror[dataObject]
	maps      *mirror[dataObject]
	claims    *mirror[claimObject]
	endpoints *mirror[endpointsObject]
	kubelet   *kubelet
}

// newPlane returns a network in which nothing runs yet.
func newPlane(t *testing.T) *plane {
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm"} {
		tool(t, name)
	}
	p := &plane{t: t, dir: t.TempDir(), space: netns.Bridge(t, gateway+"/16"), ca: certs.NewAuthority(t, "kubernetes"), token: rand.Text()}
	trust := p.ca.Client(t)
	trust.ServerName = gateway
	p.http = &http.Client{Transport: &http.Transport{
		TLSClientConfig: trust, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return p.space.Dial(ctx, address) },
	}}
	return p
}

// startPlane starts a cluster without nodes. Kubernetes keeps its own state in Upkeep, too.
func startPlane(t *testing.T) *plane {
	p := newPlane(t)
	p.daemon(proc.Build(t, "upkeep"), "--unsafe-no-fsync")
	p.startAPIServer()
	config := "--kubeconfig=" + p.kubeconfig("default")
	p.daemon(tool(t, "kube-controller-manager"), config, "--leader-elect=false", "--secure-port=0", "--root-ca-file="+p.ca.CertFile,
		"--kube-api-qps=200", "--kube-api-burst=200", "--pvclaimbinder-sync-period=2s", "--controllers=statefulset,endpointslice,disruption,"+
			"garbagecollector,podgc,persistentvolume-binder,pvc-protection,serviceaccount,root-ca-cert-publisher")
	p.daemon(tool(t, "kube-scheduler"), config, "--leader-elect=false", "--secure-port=0")
	ctx, cancel := context.WithCancel(context.Background())
	p.ctx = ctx
	t.Cleanup(func() { cancel(); p.running.Wait() })
	p.pods, p.claims = follow[podObject](p, "/api/v1/pods"), follow[claimObject](p, "/api/v1/persistentvolumeclaims")
	p.secrets, p.maps = follow[dataObject](p, "/api/v1/secrets"), follow[dataObject](p, "/api/v1/configmaps")
	p.endpoints = follow[endpointsObject](p, "/apis/discovery.k8s.io/v1/endpointslices")
	p.serveDNS()
	p.running.Go(p.provision)
	p.kubelet = startKubelet(p)
	for _, kind := range []string{
		"Issuer.cert-manager.io", "Certificate.cert-manager.io", "PodMonitor.monitoring.coreos.com", "PrometheusRule.monitoring.coreos.com",
		"AuthorizationPolicy.security.istio.io",
	} {
		p.define(kind)
	}
	return p
}

// startAPIServer returns when the API server is ready. Its store must listen on the default port, inside the network of the plane.
func (p *plane) startAPIServer() {
	t := p.t
	serving := p.ca.Issue(t, certs.Spec{CommonName: "kube-apiserver", IPs: []string{gateway}})
	tokens := filepath.Join(p.dir, "tokens")
	must(t, os.WriteFile(tokens, []byte(p.token+",admin,admin,system:masters\n"), 0o600))
	p.daemon(tool(t, "kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+gateway, "--advertise-address="+gateway,
		"--secure-port="+apiPort, "--tls-cert-file="+serving.CertFile, "--tls-private-key-file="+serving.KeyFile, "--token-auth-file="+tokens,
		"--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16", "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+serving.KeyFile, "--service-account-signing-key-file="+serving.KeyFile,
		// Each scenario has nodes of its own. They send no heartbeats, so nothing would remove the taint of a new node.
		"--enable-admission-plugins=PodNodeSelector", "--disable-admission-plugins=TaintNodesByCondition")
	wait.ForSuccess(t, "the API server is ready", func() error { return p.call(t.Context(), http.MethodGet, "/readyz", nil, nil) })
}

// kubeconfig writes a configuration of the administrator for a namespace, and returns its path.
func (p *plane) kubeconfig(namespace string) string {
	path := filepath.Join(p.dir, namespace+".kubeconfig")
	text := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": "https://%s:%s", "certificate-authority": %q}}],
		"users": [{"name": "admin", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin", "namespace": %q}}]}`, gateway, apiPort, p.ca.CertFile, p.token, namespace)
	must(p.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// daemon starts a program that runs until the test ends, or until kill is called.
func (p *plane) daemon(program string, args ...string) (kill func()) {
	name := filepath.Base(program)
	log, err := os.Create(filepath.Join(p.dir, name+".log"))
	must(p.t, err)
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.dir, []string{"GOGC=400"}, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p.space.Inside(func() { err = cmd.Start() })
	must(p.t, err)
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // both fail if the program has ended
	p.t.Cleanup(func() {
		if kill(); p.t.Failed() {
			p.t.Logf("the end of the log of %s:\n%s", name, tail(log.Name(), 3))
		}
	})
	return kill
}

// define adds a kind of object, such as Issuer.cert-manager.io. The API server accepts any content for it.
func (p *plane) define(name string) {
	kind, group, _ := strings.Cut(name, ".")
	plural := strings.Replace(strings.ToLower(kind)+"s", "ys", "ies", 1)
	p.create(p.t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata": {"name": "%s.%s"}, "spec": {
		"group": %[2]q, "scope": "Namespaced", "names": {"kind": %[3]q, "plural": %[1]q}, "versions": [{"name": "v1", "served": true, "storage": true,
		"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`, plural, group, kind)
}

// tail returns the last lines of a file.
func tail(path string, lines int) string {
	text, _ := os.ReadFile(path) // a missing file has no lines
	all := strings.SplitAfter(string(text), "\n")
	return strings.Join(all[max(0, len(all)-lines-1):], "")
}
