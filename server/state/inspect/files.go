package inspect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Files inspects a database that no server has open: a snapshot, or the database of a stopped member of Upkeep or etcd. The answers are the
// same as those of a running member, without the information that is not in the database.
type Files struct {
	db    *backend.File
	store *mvcc.File
	times times.Table
	// Identify sets these fields. They describe the member to which the database belongs.
	clusterID, memberID uint64
	name                string
}

// OpenFiles opens a database for reading, after checking its pages. The errors are those of backend.OpenFile.
func OpenFiles(ctx context.Context, path string) (*Files, error) {
	db, err := backend.OpenFile(ctx, path)
	if err != nil {
		return nil, err
	}
	store, err := mvcc.OpenFile(db)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), db.Close())
	}
	table, err := times.Read(db.Scan, store.Revision())
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), db.Close())
	}
	return &Files{db: db, store: store, times: table}, nil
}

// Close closes the database.
func (f *Files) Close() error { return f.db.Close() }

// Identify finds out to which member the database belongs, so that the answers can name it. It reads the member's ID from the log in
// logDir. If there is no log, as for a snapshot, the answers do not name a member.
func (f *Files) Identify(logDir string) error {
	owner, err := identityOf(logDir)
	if err != nil {
		return err
	}
	f.clusterID, f.memberID = owner.GetClusterID(), owner.GetNodeID()
	f.name, err = nameOf(f.db, f.memberID)
	return err
}

func (f *Files) self() *inspectpb.Member {
	return &inspectpb.Member{ClusterId: f.clusterID, MemberId: f.memberID, Name: f.name, Time: time.Now().UnixNano()}
}

// Key returns the history of a key, without compacted changes.
func (f *Files) Key(ctx context.Context, r *inspectpb.KeyRequest) (*inspectpb.KeyResponse, error) {
	return f.keys().key(ctx, r)
}

// History returns the changes of the keys in a range.
func (f *Files) History(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error) {
	return f.keys().historyOf(ctx, r)
}

// Usage sums up the space that keys take, by prefix. About once a second, it calls report with the partial sums.
func (f *Files) Usage(
	ctx context.Context, r *inspectpb.UsageRequest, report func(*inspectpb.UsageResponse) error,
) (*inspectpb.UsageResponse, error) {
	return f.keys().usage(ctx, r, f.db.Size(), report)
}

// File returns how the pages of the database file are used.
func (f *Files) File(ctx context.Context, r *inspectpb.FileRequest) (*inspectpb.FileResponse, error) {
	return fileOf(ctx, f.db, f.self, r)
}

// Page returns the contents of one page of the database file.
func (f *Files) Page(ctx context.Context, r *inspectpb.PageRequest) (*inspectpb.PageResponse, error) {
	return pageOf(ctx, f.db, f.self, r)
}
