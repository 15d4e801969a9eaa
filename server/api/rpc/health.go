package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/api/serving"
)

// healthPollInterval is how often a watch of the health asks the gate. Nothing signals that a disk has begun to hang.
const healthPollInterval = 250 * time.Millisecond

// healthService is gRPC's health service. This has a status for each service name. We use only the name "", which
// stands for the whole server. The embedded server stores the status, and each call first updates it.
type healthService struct {
	*health.Server
	gate *serving.Gate

	mu struct {
		sync.Mutex     // is held until the status is stored, so that two updates cannot overtake each other
		defrags    int // the calls of Defragment in progress, if the feature gate StopGRPCServiceOnDefrag is on
		stored     healthpb.HealthCheckResponse_ServingStatus
	}
}

func newHealthService(gate *serving.Gate) *healthService {
	return &healthService{Server: health.NewServer(), gate: gate}
}

func (s *healthService) Check(ctx context.Context, r *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	s.update()
	return s.Server.Check(ctx, r)
}

func (s *healthService) List(ctx context.Context, r *healthpb.HealthListRequest) (*healthpb.HealthListResponse, error) {
	s.update()
	return s.Server.List(ctx, r)
}

func (s *healthService) Watch(r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	s.update()
	var polls routine.Loop
	polls.Start(func(ctx context.Context) {
		for routine.Sleep(ctx, healthPollInterval) == nil {
			s.update()
		}
	})
	defer polls.Stop()
	return s.Server.Watch(r, stream)
}

// defragmenting adds delta, which is 1 or -1, to the number of calls of Defragment in progress.
func (s *healthService) defragmenting(delta int) {
	s.mu.Lock()
	s.mu.defrags += delta
	s.mu.Unlock()
	s.update()
}

// update stores the current status.
func (s *healthService) update() {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := healthpb.HealthCheckResponse_SERVING
	if s.mu.defrags > 0 || !s.gate.Healthy() {
		status = healthpb.HealthCheckResponse_NOT_SERVING
	}
	if status != s.mu.stored { // storing wakes all watchers
		s.mu.stored = status
		s.SetServingStatus("", status)
	}
}
