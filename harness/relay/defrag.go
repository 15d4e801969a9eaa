package relay

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// admit delays a request to m as a defragmentation would. etcd cannot be told how long one takes, so the relays imitate
// the rest of this time. Package faults delays the requests for keys.
func admit(ctx context.Context, f *fleet.Fleet, m *fleet.Member, request any) error {
	switch request.(type) {
	case *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest, *pb.SnapshotRequest,
		*pb.LeaseLeasesRequest, *pb.AuthenticateRequest, *pb.AuthStatusRequest:
		return awaitDefrag(ctx, m)
	case *pb.LeaseKeepAliveRequest:
		return cmp.Or(awaitDefrag(ctx, m), awaitLeader(ctx, f, m))
	case *pb.LeaseTimeToLiveRequest:
		return awaitLeader(ctx, f, m)
	}
	return nil
}

func awaitDefrag(ctx context.Context, m *fleet.Member) error {
	if !m.Blocked() {
		return nil
	}
	return routine.Sleep(ctx, time.Until(m.BlockedUntil()))
}

// awaitLeader delays a request that m forwards to the leader, which answers once it has applied all committed entries.
func awaitLeader(ctx context.Context, f *fleet.Fleet, m *fleet.Member) error {
	behind := func(other *fleet.Member) bool { return other != m && other.LeadsWithBacklog(ctx) }
	answers := func() bool { return f.Imitates || !slices.ContainsFunc(f.All(), behind) }
	if fleet.WaitFor(ctx, faults.RequestTimeout, "", answers) != nil {
		return cmp.Or(ctx.Err(), rpctypes.ErrGRPCTimeout)
	}
	return nil
}

// showDefrag returns a handler whose health checks wait during a defragmentation, and whose metrics report it.
func (r *Relay) showDefrag(proxy *httputil.ReverseProxy) http.Handler {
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
			if awaitDefrag(request.Context(), r.Member) != nil {
				return
			}
		case "/metrics":
			if r.Member.Blocked() {
				request.Header.Del("Accept-Encoding")
				metrics.ServeHTTP(w, request)
				return
			}
		}
		proxy.ServeHTTP(w, request)
	})
}
