package statefulset

import (
	"bytes"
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

var errNotFound = fmt.Errorf("%w: 404 Not Found", ErrRefused)

// The paths of the API groups.
const (
	coreGroup = "api/v1"
	appsGroup = "apis/apps/v1"
)

// Dial connects to host:port.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// api is a client for the few calls that a member needs. Kubernetes' own client library would double the size of the program.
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
	if _, err := os.Stat(filepath.Join(account, "token")); err != nil {
		return api{}, fmt.Errorf("%w; the pod needs the token of its service account: set automountServiceAccountToken to true", err)
	}
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	secure := func(ctx context.Context, _, _ string) (net.Conn, error) {
		pem, err := os.ReadFile(filepath.Join(account, "ca.crt")) // for each connection, because the authority may be replaced
		if err != nil {
			return nil, err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(pem) // if there is none, the handshake fails with the reason
		config.ServerName, _, _ = net.SplitHostPort(address)
		ctx, cancel := context.WithTimeout(ctx, askTimeout) // net/http lets a dial outlive its request
		defer cancel()
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secured, nil
	}
	return api{address: address, account: account, client: &http.Client{Transport: &http.Transport{DialTLSContext: secure}, Timeout: askTimeout}}, nil
}

// call sends a request for a resource in the namespace of this pod, and decodes the response into result. options is the body, unless it is nil.
func (a api) call(ctx context.Context, method, group, resource string, options, result any) error {
	token, err := os.ReadFile(filepath.Join(a.account, "token")) // each time, because Kubernetes replaces it before it expires
	if err != nil {
		return err
	}
	namespace, err := os.ReadFile(filepath.Join(a.account, "namespace"))
	if err != nil {
		return err
	}
	var body []byte
	if options != nil {
		if body, err = json.Marshal(options); err != nil {
			return err
		}
	}
	u := (&url.URL{Scheme: "https", Host: a.address}).JoinPath(group, "namespaces", strings.TrimSpace(string(namespace)), resource)
	request, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", "application/json")
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(response.Body, 1<<20))
	if response.StatusCode == http.StatusOK {
		return decoder.Decode(result)
	}
	var failure struct{ Message string }
	_ = decoder.Decode(&failure) // a proxy may send only the status
	switch response.StatusCode {
	case http.StatusNotFound:
		return fmt.Errorf("%w: %s", errNotFound, failure.Message)
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %s: %s", ErrRefused, response.Status, failure.Message)
	}
	return fmt.Errorf("%s: %s", response.Status, failure.Message)
}

// replicas returns the wanted number of replicas of a StatefulSet in the namespace of this pod.
func (a api) replicas(ctx context.Context, name string) (int, error) {
	var answer struct {
		Kind string
		Spec struct{ Replicas uint32 }
	}
	switch err := a.call(ctx, http.MethodGet, appsGroup, "statefulsets/"+name+"/scale", nil, &answer); {
	case err != nil:
		return 0, err
	case answer.Kind != "Scale":
		return 0, fmt.Errorf("the answer is of the kind %q instead of Scale", answer.Kind)
	case answer.Spec.Replicas > mostReplicas:
		return 0, fmt.Errorf("it has %d replicas, and a cluster can have at most %d", answer.Spec.Replicas, mostReplicas)
	}
	return int(answer.Spec.Replicas), nil
}
