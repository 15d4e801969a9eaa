package relay_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/upkeep-kv/upkeep/harness/engine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// fetch sends an HTTP request to the first member, and returns the body of the response.
func fetch(t *testing.T, c *engine.Cluster, method, path, body string) string {
	t.Helper()
	url := "http://" + c.Endpoints()[0] + path
	response := Must(http.DefaultClient.Do(Must(http.NewRequestWithContext(
		Request(t), method, url, strings.NewReader(body),
	))))
	defer response.Body.Close()
	return string(Must(io.ReadAll(response.Body)))
}

func TestCallsReachTheProcess(t *testing.T) {
	p, process := Drive(t)
	client := Connect(t, p.Cluster)
	revision := Put(t, client, "k")
	if Count(t, Connect(t, process), "k") != 1 {
		t.Error("the process does not have the key")
	}
	HasLines(t, Do(t, p.Cluster, "timeline"), `put k`)
	_, err := client.Get(Request(t), "k", clientv3.WithRev(revision+1))
	if !errors.Is(err, rpctypes.ErrFutureRev) {
		t.Errorf("the error of the process has become %v", err)
	}
	err = client.ActiveConnection().Invoke(Request(t), "/other.Service/Call", &emptypb.Empty{}, &emptypb.Empty{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("an unknown method fails with %v", err)
	}
}

func TestStreamsPassInBothDirections(t *testing.T) {
	p, process := Drive(t)
	client := Connect(t, p.Cluster)
	revision := Put(t, Connect(t, process), "k")
	response := <-client.Watch(Request(t), "k", clientv3.WithRev(revision))
	if len(response.Events) != 1 {
		t.Errorf("the watcher has received %v", response)
	}
	lease := Must(client.Grant(Request(t), 60)).ID
	if ttl := Must(client.KeepAliveOnce(Request(t), lease)).TTL; ttl != 60 {
		t.Errorf("the renewal has returned a TTL of %d", ttl)
	}
}

// A request with JSON suffers faults like a gRPC call. Other requests go to the process as they are.
func TestHTTP(t *testing.T) {
	p, _ := Drive(t)
	Do(t, p.Cluster, "fail too-many-requests")
	HasLines(t, fetch(t, p.Cluster, http.MethodGet, "/version", ""), `"etcdserver"`)
	const put = `{"key":"aw=="}`
	HasLines(t, fetch(t, p.Cluster, http.MethodPost, "/v3/kv/put", put), `too many requests`)
	HasLines(t, fetch(t, p.Cluster, http.MethodPost, "/v3/kv/put", put), `"revision":"2"`)
}

// The process defragments its small file at once, and the relay imitates the rest of the time.
func TestLongDefragmentation(t *testing.T) {
	p, _ := Drive(t)
	client := Connect(t, p.Cluster)
	HasLines(t, fetch(t, p.Cluster, http.MethodGet, "/metrics", ""), `^etcd_disk_defrag_inflight 0`)
	Do(t, p.Cluster, "defrag member=1 by=1h")
	HasLines(t, fetch(t, p.Cluster, http.MethodGet, "/metrics", ""), `^etcd_disk_defrag_inflight 1`)
	Must(client.MemberList(Request(t)))
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.Status(ctx, p.Cluster.Endpoints()[0]); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a request for the status has ended with %v", err)
	}
}
