package libraries

import (
	"testing"

	"github.com/go-kit/kit/sd"
	"github.com/go-kit/kit/sd/etcdv3"
	"github.com/go-kit/log"
)

func goKit(t *testing.T) etcdv3.Client {
	client, err := etcdv3.NewClient(t.Context(), addresses(t), etcdv3.ClientOptions{})
	check(t, err)
	return client
}

func TestGoKitDiscovery(t *testing.T) {
	instancer, err := etcdv3.NewInstancer(goKit(t), "kit/", log.NewNopLogger())
	check(t, err)
	defer instancer.Stop()
	events := make(chan sd.Event, 100)
	instancer.Register(events)
	instances := latest(events, func(e sd.Event) ([]string, error) { return e.Instances, e.Err })

	server, service := goKit(t), etcdv3.Service{Key: "kit/1", Value: "a:80"}
	check(t, server.Register(service))
	eventually(t, instances, "a:80")
	check(t, server.Deregister(service))
	eventually(t, instances)
}

func TestGoKitRegistration(t *testing.T) {
	server, reader, service := goKit(t), goKit(t), etcdv3.Service{Key: "api/1", Value: "a:80"}
	check(t, server.Register(service))
	eventually(t, func() ([]string, error) { return reader.GetEntries("api/") }, "a:80")
	check(t, server.Deregister(service))
}
