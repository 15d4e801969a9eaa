package rpc

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/server/state/apply"
)

// Downgrade validates, enables or cancels a downgrade to the previous minor version. The response contains the cluster
// version at the time of the request. If the downgrade is enabled, the cluster version changes soon afterwards.
func (s *maintenanceService) Downgrade(ctx context.Context, r *pb.DowngradeRequest) (*pb.DowngradeResponse, error) {
	if err := s.requireRoot(ctx); err != nil {
		return nil, err
	}
	job := &pb.DowngradeInfoSetRequest{} // cancels the downgrade; as in etcd, this is not an error if there is none
	switch r.Action {
	case pb.DowngradeRequest_VALIDATE, pb.DowngradeRequest_ENABLE:
		target, err := s.validateDowngrade(ctx, r.Version)
		if err != nil {
			return nil, err
		}
		if r.Action == pb.DowngradeRequest_VALIDATE {
			return &pb.DowngradeResponse{Header: s.newHeader(), Version: s.clusterVersion()}, nil
		}
		job.Enabled, job.Ver = true, target.String()+".0"
	case pb.DowngradeRequest_CANCEL:
	default:
		return nil, apply.ErrUnknownCommand
	}
	version := s.clusterVersion()
	resp, err := propose[*pb.DowngradeResponse](ctx, s.service, &pb.InternalRaftRequest{DowngradeInfoSet: job})
	if err != nil {
		return nil, err
	}
	resp.Version = version
	return resp, nil
}

// clusterVersion returns the cluster version in the form for clients, such as "3.7". It is empty if the version is unknown.
func (s *maintenanceService) clusterVersion() string {
	version, err := parseMinor(s.Self.Cluster.Version())
	if err != nil {
		return ""
	}
	return version.String()
}

// validateDowngrade parses target. It returns an error if the cluster cannot be downgraded to that version.
func (s *maintenanceService) validateDowngrade(ctx context.Context, target string) (minorVersion, error) {
	wanted, err := parseMinor(target)
	if err != nil {
		return wanted, apierror.ErrDowngradeFormat
	}
	if err := s.Reader.LinearizableRead(ctx); err != nil {
		return wanted, err
	}
	cluster, err := parseMinor(s.Self.Cluster.Version())
	if err != nil {
		return wanted, apierror.ErrDowngradeNoVersion
	}
	if wanted.major != cluster.major || wanted.minor+1 != cluster.minor {
		return wanted, apierror.ErrDowngradeTarget
	}
	if s.Self.Cluster.Downgrade().Enabled {
		return wanted, apierror.ErrDowngradeInProgress
	}
	return wanted, nil
}

// minorVersion is a version without a patch number.
type minorVersion struct{ major, minor uint64 }

func (v minorVersion) String() string { return fmt.Sprintf("%d.%d", v.major, v.minor) }

// parseMinor parses "X.Y" or "X.Y.Z". A suffix for a pre-release ("-rc.1") or a build ("+x") is ignored.
func parseMinor(text string) (minorVersion, error) {
	var v minorVersion
	if i := strings.IndexAny(text, "-+"); i >= 0 {
		text = text[:i]
	}
	parts := strings.Split(text, ".")
	if len(parts) != 2 && len(parts) != 3 {
		return v, apierror.ErrDowngradeFormat
	}
	numbers := make([]uint64, len(parts))
	for i, part := range parts {
		n, err := strconv.ParseUint(part, 10, 32)
		if err != nil {
			return v, apierror.ErrDowngradeFormat
		}
		numbers[i] = n
	}
	v.major, v.minor = numbers[0], numbers[1]
	return v, nil
}
