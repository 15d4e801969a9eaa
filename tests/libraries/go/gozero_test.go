package libraries

import (
	"testing"
	"time"

	"github.com/zeromicro/go-zero/core/discov"
)

func subscribe(t *testing.T, key string) func() ([]string, error) {
	subscriber, err := discov.NewSubscriber(addresses(t), key)
	check(t, err)
	return func() ([]string, error) { return subscriber.Values(), nil }
}

func TestGoZeroSubscriber(t *testing.T) {
	client, servers := connect(t), subscribe(t, "web")
	_, err := client.Put(t.Context(), "web/1", "a:80")
	check(t, err)
	eventually(t, servers, "a:80")
	_, err = client.Delete(t.Context(), "web/1")
	check(t, err)
	eventually(t, servers)
}

func TestGoZeroPublisher(t *testing.T) {
	servers := subscribe(t, "rpc")
	a, b := discov.NewPublisher(addresses(t), "rpc", "a:80"), discov.NewPublisher(addresses(t), "rpc", "b:80")
	check(t, a.KeepAlive())
	check(t, b.KeepAlive())
	defer b.Stop()
	eventually(t, servers, "a:80", "b:80")
	// etcd cancels compacted watchers only every 100 ms. A publisher that stops before then does not show its bug.
	time.Sleep(400 * time.Millisecond)
	a.Stop()
	eventually(t, servers, "b:80")
}
