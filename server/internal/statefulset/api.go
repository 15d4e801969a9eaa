package statefulset

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// accountDir is where Kubernetes mounts the credentials of a pod's service account.
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	askTimeout = 5 * time.Second
	// mostReplicas keeps a mistyped number from making every member ask thousands of machines.
	mostReplicas = 64
)

// ErrRefused means that the API server has answered, but not with a number, and that asking again will not help. This is the case while
// the StatefulSet and its service account are being deleted.
var ErrRefused = errors.New("the API server refuses")

// Dial connects to host:port.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// api is a client for the one call that a member needs. Kubernetes' own client library would double the size of the program.
type api struct {
	address string // host:port
	account string // the directory with the files token, namespace and ca.crt
	client  *http.Client
}

func findAPI(dial Dial) (api, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return api{}, errors.New("this process does not run in a pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set")
	}
	return newAPI(net.JoinHostPort(host, port), accountDir, dial)
}

func newAPI(address, account string, dial Dial) (api, error) {
	pem, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return api{}, fmt.Errorf("%w; the pod needs the token of its service account: set automountServiceAccountToken to true", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem) // if there is none, each call fails with the reason
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	if dial != nil {
		transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }
	}
	return api{address: address, account: account, client: &http.Client{Transport: transport, Timeout: askTimeout}}, nil
}

func (a api) close() { a.client.CloseIdleConnections() }

// replicas returns the wanted number of replicas of a StatefulSet in the namespace of this pod.
func (a api) replicas(ctx context.Context, name string) (int, error) {
	token, err := os.ReadFile(filepath.Join(a.account, "token")) // each time, because Kubernetes replaces it before it expires
	if err != nil {
		return 0, err
	}
	namespace, err := os.ReadFile(filepath.Join(a.account, "namespace"))
	if err != nil {
		return 0, err
	}
	u := (&url.URL{Scheme: "https", Host: a.address}).JoinPath("apis/apps/v1/namespaces", strings.TrimSpace(string(namespace)), "statefulsets", name, "scale")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := a.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var answer struct {
		Kind    string
		Message string // of an error
		Spec    struct{ Replicas uint32 }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&answer)
	switch code := response.StatusCode; {
	case code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusNotFound:
		return 0, fmt.Errorf("%w: %s: %s", ErrRefused, response.Status, answer.Message)
	case code != http.StatusOK:
		return 0, fmt.Errorf("%s: %s", response.Status, answer.Message)
	case err != nil:
		return 0, err
	case answer.Kind != "Scale":
		return 0, fmt.Errorf("the answer is of the kind %q instead of Scale", answer.Kind)
	case answer.Spec.Replicas > mostReplicas:
		return 0, fmt.Errorf("it has %d replicas, and a cluster can have at most %d", answer.Spec.Replicas, mostReplicas)
	}
	return int(answer.Spec.Replicas), nil
}
