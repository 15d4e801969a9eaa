package engine

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// etcd cannot be told how long a defragmentation takes. For the rest of this time, its relay acts as etcd would.

// waitsForDefrag reports whether etcd executes a request only after a defragmentation. Package faults delays the
// requests for keys.
func waitsForDefrag(request any) bool {
	switch request.(type) {
	case *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest, *pb.SnapshotRequest,
		*pb.LeaseKeepAliveRequest, *pb.LeaseLeasesRequest, *pb.AuthenticateRequest, *pb.AuthStatusRequest:
		return true
	}
	return false
}

// awaitDefrag returns when the time of the command "defrag" has passed on this member.
func (r *relay) awaitDefrag(ctx context.Context) error {
	if m := r.observer.observed(); m != nil && m.blocked() {
		return routine.Sleep(ctx, time.Until(time.Unix(0, m.blockedUntil.Load())))
	}
	return nil
}

// showDefrag returns a handler whose health checks wait during a defragmentation, and whose metrics report it.
func (r *relay) showDefrag(proxy *httputil.ReverseProxy) http.Handler {
	metrics := *proxy
	metrics.ModifyResponse = func(response *http.Response) error {
		const gauge = "\netcd_disk_defrag_inflight "
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		response.Body = io.NopCloser(bytes.NewReader(bytes.Replace(text, []byte(gauge+"0"), []byte(gauge+"1"), 1)))
		return err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch request.URL.Path {
		case "/health", "/livez", "/readyz":
			if r.awaitDefrag(request.Context()) != nil {
				return
			}
		case "/metrics":
			if m := r.observer.observed(); m != nil && m.blocked() {
				request.Header.Del("Accept-Encoding")
				metrics.ServeHTTP(w, request)
				return
			}
		}
		proxy.ServeHTTP(w, request)
	})
}
