package inspect

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// database is the file of a running member (*backend.Backend), or a file that no server has open.
type database interface {
	Path() string
	Census(ctx context.Context, cells int) (backend.Census, error)
	Page(ctx context.Context, id uint64, skip, limit int) (backend.Page, error)
}

// File returns how the pages of the database file are used, or the last day of all members' files.
func (m Inspector) File(ctx context.Context, r *inspectpb.FileRequest) (*inspectpb.FileResponse, error) {
	if r.Days != nil {
		days := m.Days(ctx, r.Days)
		return &inspectpb.FileResponse{Member: m.self(), Days: days}, nil
	}
	request, err := proto.Marshal(r)
	if err != nil {
		return nil, err
	}
	none := func(*inspectpb.FileResponse) error { return nil }
	return m.censuses.ask(ctx, string(request), none, func(func(*inspectpb.FileResponse) error) (*inspectpb.FileResponse, error) {
		resp, err := fileOf(ctx, m.Backend, m.self, r)
		if err != nil {
			return nil, err
		}
		resp.QuotaBytes = max(0, m.Settings.Quota())
		m.Store.ExpireAccount() // a new sample costs little next to the census
		resp.Account = m.Account()
		return resp, nil
	})
}

const mostCells = 16384

func fileOf(ctx context.Context, db database, self func() *inspectpb.Member, r *inspectpb.FileRequest) (*inspectpb.FileResponse, error) {
	cells, err := limit("cells", int64(r.Cells), 0, mostCells)
	if err != nil {
		return nil, err
	}
	c, err := db.Census(ctx, cells)
	if err != nil {
		return nil, err
	}
	size := int64(c.PageSize)
	resp := &inspectpb.FileResponse{
		Member: self(), Path: db.Path(), PageSize: int32(c.PageSize), Pages: c.Pages,
		Meta: c.Meta, Branch: c.Branch, Leaf: c.Leaf, Overflow: c.Overflow, Free: c.Free, Pending: c.Pending,
		FileBytes: c.Pages * size, InUseBytes: (c.Pages - c.Free - c.Pending) * size, CellPages: c.CellPages,
	}
	for _, b := range c.Buckets {
		resp.Buckets = append(resp.Buckets, &inspectpb.Bucket{
			Name: b.Name, Holds: holds[b.Name], Keys: b.Keys, Branch: b.Branch, Leaf: b.Leaf, Overflow: b.Overflow,
			AllocatedBytes: b.AllocBytes, UsedBytes: b.UsedBytes,
		})
	}
	for _, cell := range c.Cells {
		resp.Cells = append(resp.Cells, &inspectpb.Cell{
			Free: int32(cell.Free), Branch: int32(cell.Branch), Leaf: int32(cell.Leaf), Overflow: int32(cell.Overflow), Meta: int32(cell.Meta),
			Bucket: int32(cell.Bucket), UsedBytes: cell.UsedBytes,
		})
	}
	return resp, nil
}

// holds describes the contents of each bucket.
var holds = map[string]string{
	schema.Alarm.Name():          "raised alarms",
	schema.Auth.Name():           "whether authentication is on",
	schema.AuthRoles.Name():      "roles and their permissions",
	schema.AuthUsers.Name():      "users, their roles and hashed passwords",
	schema.Cluster.Name():        "the cluster's version",
	schema.Key.Name():            "all changes of keys, by revision",
	schema.Lease.Name():          "leases",
	schema.Members.Name():        "members of the cluster",
	schema.MembersRemoved.Name(): "removed members",
	schema.Meta.Name():           "progress of the log and of compactions",
	schema.Upkeep.Name():         "maintenance schedule, revisions with their times, and hashed tokens",
}
