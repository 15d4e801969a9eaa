package boot

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
)

// errAbsent is returned to peers while this member fetches the database of another member, before it starts.
var errAbsent = status.Error(codes.Unavailable, "this member has not started: it takes the database of another one")

// absentService receives the image that this member has requested, and may have figures. It refuses all other calls.
type absentService struct {
	*peers.Images
	figures *atomic.Pointer[schedulepb.Figures]
}

func (absentService) Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return nil, errAbsent
}

func (absentService) LeaseKeepAlive(context.Context, *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	return nil, errAbsent
}

func (absentService) LeaseTimeToLive(context.Context, *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	return nil, errAbsent
}

func (absentService) MemberPromote(context.Context, *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return nil, errAbsent
}

func (absentService) HashKV(context.Context, *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	return nil, errAbsent
}

func (s absentService) Figures(context.Context, *schedulepb.FiguresRequest) (*schedulepb.Figures, error) {
	if f := s.figures.Load(); f != nil {
		return f, nil
	}
	return nil, errAbsent
}

func (absentService) Readmit(context.Context, *peerpb.ReadmitRequest) (*peerpb.MembersResponse, error) {
	return nil, errAbsent
}

func (absentService) Schedule(context.Context, *peerpb.ScheduleRequest) (*peerpb.ScheduleResponse, error) {
	return nil, errAbsent
}

func (absentService) Defragment(context.Context, *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	return nil, errAbsent
}

func (absentService) RequestImage(context.Context, uint64, string, bool) (*peerpb.ImageResponse, error) {
	return nil, errAbsent
}
