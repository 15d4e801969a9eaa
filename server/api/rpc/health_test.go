package rpc_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/stall"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// With the feature gate StopGRPCServiceOnDefrag, the health service returns NOT_SERVING during a defragmentation.
func TestHealthDuringDefragment(t *testing.T) {
	for _, stop := range []bool{false, true} {
		virtual.Test(t, func(t *testing.T) {
			h := start(t, cluster.Configure(func(c *config.Config) { c.Gates.StopGRPCServiceOnDefrag = stop }))
			h.putMany(0, 100, strings.Repeat("v", 10_000)) // the copy must take several steps
			if err := h.member.Server().Commit(h.ctx); err != nil {
				t.Fatal(err)
			}
			h.member.Stall(stall.Copy, time.Hour)
			health := healthpb.NewHealthClient(h.conn)
			watch := must(health.Watch(h.ctx, &healthpb.HealthCheckRequest{}))(t)
			want := func(when string, status healthpb.HealthCheckResponse_ServingStatus) {
				t.Helper()
				if got := must(health.Check(h.ctx, &healthpb.HealthCheckRequest{}))(t).Status; got != status {
					t.Errorf("gate %v, %s: Check returned %v, want %v", stop, when, got, status)
				}
				listed := must(health.List(h.ctx, &healthpb.HealthListRequest{}))(t).Statuses
				if len(listed) != 1 || listed[""].GetStatus() != status {
					t.Errorf("gate %v, %s: List returned %v, want %v", stop, when, listed, status)
				}
			}
			next := func(status healthpb.HealthCheckResponse_ServingStatus) {
				t.Helper()
				if got := must(watch.Recv())(t).Status; got != status {
					t.Errorf("gate %v: Watch returned %v, want %v", stop, got, status)
				}
			}
			during := healthpb.HealthCheckResponse_SERVING
			next(healthpb.HealthCheckResponse_SERVING)
			want("before", healthpb.HealthCheckResponse_SERVING)
			done := make(chan error, 2)
			defragment := func(ctx context.Context) {
				done <- errOf(pb.NewMaintenanceClient(h.conn).Defragment(ctx, &pb.DefragmentRequest{}))
			}
			go defragment(h.ctx)
			synctest.Wait()
			if stop {
				during = healthpb.HealthCheckResponse_NOT_SERVING
				next(during)
			}
			want("during the defragmentation", during)
			// While two calls wait, the end of the first one must not change the health.
			brief, cancel := context.WithTimeout(h.ctx, time.Second)
			defer cancel()
			defragment(brief)
			if err := <-done; status.Code(err) != codes.DeadlineExceeded {
				t.Fatalf("the call with a deadline: %v", err)
			}
			synctest.Wait()
			want("after the first of two has ended", during)
			h.member.EndStalls()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if stop {
				next(healthpb.HealthCheckResponse_SERVING)
			}
			want("afterwards", healthpb.HealthCheckResponse_SERVING)
		})
	}
}
