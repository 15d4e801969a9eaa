package rpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// Upkeep shows and controls maintenance. Its errors are gRPC statuses, or errors of package schedule, which the table in
// package apierror converts.
type Upkeep interface {
	Status(ctx context.Context) (*upkeeppb.StatusResponse, error)
	Plan(ctx context.Context, r *upkeeppb.PlanRequest) (*upkeeppb.PlanResponse, error)
	Run(ctx context.Context, r *upkeeppb.RunRequest) (*upkeeppb.RunResponse, error)
	// Follow calls send until ctx is done, send fails, or the run has ended.
	Follow(ctx context.Context, r *upkeeppb.FollowRequest, send func(*upkeeppb.FollowResponse) error) error
	SetPaused(ctx context.Context, paused bool, reason string) error
	// SetPlainLog requests a plain log, or withdraws this request. A plain log contains only entries that etcd understands. If
	// plain is true, SetPlainLog blocks until etcd could start from the directory of every member, or until shortly before the
	// deadline of ctx.
	SetPlainLog(ctx context.Context, plain bool) (*upkeeppb.SetPlainLogResponse, error)
	Limits(ctx context.Context) (*upkeeppb.LimitsResponse, error)
	SetLimit(ctx context.Context, r *upkeeppb.SetLimitRequest) (*upkeeppb.SetLimitResponse, error)
	History(ctx context.Context, r *upkeeppb.HistoryRequest) (*upkeeppb.HistoryResponse, error)
	Policy(ctx context.Context) (*upkeeppb.GetPolicyResponse, error)
	SetPolicy(ctx context.Context, r *upkeeppb.SetPolicyRequest) (*upkeeppb.SetPolicyResponse, error)
	CancelRun(ctx context.Context, r *upkeeppb.CancelRunRequest) (*upkeeppb.CancelRunResponse, error)
	ListBackups(ctx context.Context, r *upkeeppb.ListBackupsRequest) (*upkeeppb.ListBackupsResponse, error)
	VerifyBackup(ctx context.Context, r *upkeeppb.VerifyBackupRequest) (*upkeeppb.VerifyBackupResponse, error)
	// Progress calls send until ctx is done, send fails, or this member is idle.
	Progress(ctx context.Context, send func(*upkeeppb.ProgressResponse) error) error
	// Restore replaces the state of the cluster with a snapshot. The first request contains the options, and may contain the first piece of
	// the snapshot. The function next returns the following requests, which contain the other pieces, and io.EOF after the last one. The
	// function send receives the progress and, at the end, the result.
	Restore(ctx context.Context, first *upkeeppb.RestoreRequest, next func() (*upkeeppb.RestoreRequest, error),
		send func(*upkeeppb.RestoreResponse) error) error
}

// upkeepService serves the maintenance of the cluster. The interceptors require the role root for all its methods. Those that Upkeep has
// with the same signature are promoted from it.
type upkeepService struct {
	Upkeep
	upkeepDefaults
}

// upkeepDefaults embeds the generated methods one level deeper, so that those of Upkeep take precedence.
type upkeepDefaults struct {
	upkeeppb.UnimplementedUpkeepServer
}

func (s *upkeepService) Status(ctx context.Context, _ *upkeeppb.StatusRequest) (*upkeeppb.StatusResponse, error) {
	return s.Upkeep.Status(ctx)
}

func (s *upkeepService) Follow(r *upkeeppb.FollowRequest, stream grpc.ServerStreamingServer[upkeeppb.FollowResponse]) error {
	return s.Upkeep.Follow(stream.Context(), r, stream.Send)
}

func (s *upkeepService) Pause(ctx context.Context, r *upkeeppb.PauseRequest) (*upkeeppb.PauseResponse, error) {
	return &upkeeppb.PauseResponse{}, s.Upkeep.SetPaused(ctx, true, r.Reason)
}

func (s *upkeepService) Resume(ctx context.Context, r *upkeeppb.ResumeRequest) (*upkeeppb.ResumeResponse, error) {
	return &upkeeppb.ResumeResponse{}, s.Upkeep.SetPaused(ctx, false, r.Reason)
}

func (s *upkeepService) SetPlainLog(ctx context.Context, r *upkeeppb.SetPlainLogRequest) (*upkeeppb.SetPlainLogResponse, error) {
	return s.Upkeep.SetPlainLog(ctx, r.Plain)
}

func (s *upkeepService) Limits(ctx context.Context, _ *upkeeppb.LimitsRequest) (*upkeeppb.LimitsResponse, error) {
	return s.Upkeep.Limits(ctx)
}

func (s *upkeepService) GetPolicy(ctx context.Context, _ *upkeeppb.GetPolicyRequest) (*upkeeppb.GetPolicyResponse, error) {
	return s.Upkeep.Policy(ctx)
}

func (s *upkeepService) Progress(_ *upkeeppb.ProgressRequest, stream grpc.ServerStreamingServer[upkeeppb.ProgressResponse]) error {
	return s.Upkeep.Progress(stream.Context(), stream.Send)
}

func (s *upkeepService) Restore(stream grpc.BidiStreamingServer[upkeeppb.RestoreRequest, upkeeppb.RestoreResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	return s.Upkeep.Restore(stream.Context(), first, stream.Recv, stream.Send)
}
