package server

import (
	"context"

	"github.com/upkeep-kv/upkeep/server/maintenance/admin"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
)

// RebuildOptions are the options of Rebuild.
type RebuildOptions = repair.Options

// RebuildResult is the result of Rebuild.
type RebuildResult = repair.Result

// RestoreOnlineOptions are the options of RestoreOnline.
type RestoreOnlineOptions = restore.Options

// RestoreOnlineResult is the result of RestoreOnline.
type RestoreOnlineResult = restore.Result

// Rebuild replaces this member's database, which may be damaged, with a copy from another member. It blocks until this is complete. The
// member continues to serve requests, except at the moment of the replacement. If it is the leader, it first transfers leadership.
func (s *Server) Rebuild(ctx context.Context, o RebuildOptions) (RebuildResult, error) {
	return s.maintainer.Rebuild(ctx, o)
}

// RestoreOnline restores the running cluster to the state in a snapshot, or to an earlier revision that is not compacted. It is a
// maintenance task: the call blocks until no other task is open, or until ctx ends, and no other task starts while it runs.
func (s *Server) RestoreOnline(ctx context.Context, o RestoreOnlineOptions) (RestoreOnlineResult, error) {
	result, err := s.maintainer.Restore(ctx, o)
	return result, admin.CallError(err)
}
