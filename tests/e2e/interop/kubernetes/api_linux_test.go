package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The types below contain the fields of Kubernetes' objects that the test needs.

type metadata struct {
	Name, Namespace, UID       string
	ResourceVersion            string
	Labels                     map[string]string
	DeletionGracePeriodSeconds *int // set once the object is being deleted
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, Hostname, Subdomain, ServiceAccountName string
		RestartPolicy                                     string
		SecurityContext                                   securitySpec
		Containers                                        []containerSpec
		Volumes                                           []volumeSpec
	}
	Status struct {
		PodIP      string
		Conditions []struct{ Type, Status string }
	}
}

func (p podObject) isReady() bool {
	return p.Metadata.DeletionGracePeriodSeconds == nil && slices.Contains(p.Status.Conditions, struct{ Type, Status string }{"Ready", "True"})
}

type securitySpec struct {
	RunAsUser, RunAsGroup, FSGroup int
	FSGroupChangePolicy            string
}

type containerSpec struct {
	Name, Image   string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	EnvFrom []struct{ SecretRef, ConfigMapRef struct{ Name string } }
	Ports   []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Lifecycle struct {
		PreStop struct{ Sleep struct{ Seconds int } }
	}
	SecurityContext                             struct{ ReadOnlyRootFilesystem bool }
	StartupProbe, LivenessProbe, ReadinessProbe *probeSpec
}

type probeSpec struct {
	HTTPGet                                         struct{ Path, Port string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type volumeSpec struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	Projected             struct{ Sources []volumeSource }
	volumeSource
}

type volumeSource struct {
	Secret              struct{ Name, SecretName string }
	ConfigMap           struct{ Name string }
	ServiceAccountToken *struct{}
}

// dataObject is a Secret or a ConfigMap. The values of a Secret are in base64.
type dataObject struct{ Data map[string]string }

type claimObject struct {
	Metadata metadata
	Spec     struct {
		AccessModes []string
		Resources   struct{ Requests json.RawMessage }
	}
}

type endpointsObject struct {
	Metadata  metadata
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}

// open sends a request to the API server, and returns the body of a successful response.
func (p *plane) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+gateway+":"+apiPort+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+p.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := p.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body) // only for the message
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return response.Body, nil
}

// call sends a request to the API server, and decodes the response into result unless that is nil.
func (p *plane) call(ctx context.Context, method, path string, body []byte, result any) error {
	response, err := p.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	if result == nil {
		return nil
	}
	return json.NewDecoder(response).Decode(result)
}

// create creates the object whose JSON text results from format and args.
func (p *plane) create(t *testing.T, path, format string, args ...any) {
	t.Helper()
	must(t, p.call(t.Context(), http.MethodPost, path, fmt.Appendf(nil, format, args...), nil))
}

// mirror contains the current objects of one kind, in all namespaces.
type mirror[T any] struct {
	mu      sync.Mutex
	objects map[string]T // by namespace/name
	version string       // of the last event; only the goroutine of the watch uses it
}

// follow returns a mirror that is kept up to date until the test ends.
func follow[T any](p *plane, path string) *mirror[T] {
	m := &mirror[T]{objects: map[string]T{}, version: "0"}
	p.running.Go(func() {
		err := io.EOF // the API server ends a watch that has fallen behind
		for errors.Is(err, io.EOF) {
			err = m.watch(p, path)
		}
		if routine.Sleep(p.ctx, time.Second) == nil {
			p.t.Errorf("the watch of %s has ended: %v", path, err)
		}
	})
	return m
}

func (m *mirror[T]) watch(p *plane, path string) error {
	events, err := p.open(p.ctx, http.MethodGet, path+"?watch=true&resourceVersion="+m.version, nil)
	if err != nil {
		return err
	}
	defer events.Close()
	for decoder := json.NewDecoder(events); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		var named struct{ Metadata metadata }
		var object T
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return fmt.Errorf("%s", event.Object)
		}
		if err := errors.Join(json.Unmarshal(event.Object, &named), json.Unmarshal(event.Object, &object)); err != nil {
			return err
		}
		m.version = named.Metadata.ResourceVersion
		key := named.Metadata.Namespace + "/" + named.Metadata.Name
		m.mu.Lock()
		if m.objects[key] = object; event.Type == "DELETED" {
			delete(m.objects, key)
		}
		m.mu.Unlock()
	}
}

func (m *mirror[T]) get(namespace, name string) (T, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	object, found := m.objects[namespace+"/"+name]
	return object, found
}

func (m *mirror[T]) all() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.objects))
}
