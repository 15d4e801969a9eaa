// Package contract contains what clients and operators rely on, as far as the layers below package rpc need it: the
// table that maps errors to gRPC statuses, which also applies to calls between members, the log lines about slow and
// failed requests, and the interface that package executor returns. It also turns the texts that members send to
// each other into values; see [Health] and [Refusal].
package contract

import (
	"context"
	"io"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Maintenance returns the state of this member, and executes maintenance on it.
type Maintenance interface {
	// Alarms returns all alarms of the cluster.
	Alarms() []*pb.AlarmMember
	// Status returns the status without the fields Header and Errors.
	Status() *pb.StatusResponse
	// Defragment returns a response without a header.
	Defragment(ctx context.Context) (*pb.DefragmentResponse, error)
	Hash(ctx context.Context) (uint32, error)
	// HashKV returns the hash of the history up to rev, where 0 means the current revision. The header contains
	// the store's revision at the time of the call.
	HashKV(ctx context.Context, rev int64) (*pb.HashKVResponse, error)
	// Snapshot returns the current database. If compact is set, the copy contains no free pages. The caller must close it.
	// version is the storage version, such as "3.7.0".
	Snapshot(ctx context.Context, compact bool) (snap Snapshot, version string, err error)
	// MoveLeader blocks until target is the leader. The errors are raftnode.ErrNotLeader and raftnode.ErrBadTransferee.
	MoveLeader(ctx context.Context, target uint64) error
	// ClusterVersion returns the replicated cluster version, such as "3.7.0". It is empty if the version is unknown.
	ClusterVersion() string
	// DowngradeInfo returns the current downgrade. The result is never nil.
	DowngradeInfo() *pb.DowngradeInfo
}

// Snapshot is an image of the database file.
type Snapshot interface {
	Size() int64
	io.WriterTo
	io.Closer
}
