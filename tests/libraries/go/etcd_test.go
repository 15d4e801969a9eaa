package libraries

import (
	"net/url"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	etcdresolver "go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc/resolver"
)

// resolved takes the place of gRPC, to which a resolver reports.
type resolved struct {
	resolver.ClientConn
	t      *testing.T
	states chan resolver.State
}

func (r resolved) UpdateState(s resolver.State) error { r.states <- s; return nil }
func (r resolved) ReportError(err error)              { r.t.Error(err) }

func TestResolver(t *testing.T) {
	manager, err := endpoints.NewManager(connect(t), "svc")
	check(t, err)
	check(t, manager.AddEndpoint(t.Context(), "svc/1", endpoints.Endpoint{Addr: "a:80"}))
	builder, err := etcdresolver.NewBuilder(connect(t))
	check(t, err)
	conn := resolved{t: t, states: make(chan resolver.State, 100)}
	r, err := builder.Build(resolver.Target{URL: url.URL{Path: "/svc"}}, conn, resolver.BuildOptions{})
	check(t, err)
	defer r.Close()
	servers := latest(conn.states, func(s resolver.State) (all []string, _ error) {
		for _, e := range s.Endpoints {
			all = append(all, e.Addresses[0].Addr)
		}
		return all, nil
	})

	check(t, manager.AddEndpoint(t.Context(), "svc/2", endpoints.Endpoint{Addr: "b:80"}))
	eventually(t, servers, "a:80", "b:80")
	check(t, manager.DeleteEndpoint(t.Context(), "svc/1"))
	eventually(t, servers, "b:80")
}

func TestMutex(t *testing.T) {
	mutex := func() *concurrency.Mutex {
		session, err := concurrency.NewSession(connect(t))
		check(t, err)
		return concurrency.NewMutex(session, "lock")
	}
	a, b := mutex(), mutex()
	check(t, a.Lock(t.Context()))
	locked := make(chan error, 1)
	go func() { locked <- b.Lock(t.Context()) }()
	select {
	case err := <-locked:
		check(t, err)
		t.Fatal("both hold the mutex")
	case <-time.After(200 * time.Millisecond):
	}
	check(t, a.Unlock(t.Context()))
	select {
	case err := <-locked:
		check(t, err)
	case <-time.After(patience):
		t.Fatal("b does not get the mutex")
	}
	check(t, b.Unlock(t.Context()))
}
