package inspect

import (
	"context"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Times returns when the revisions were written, including all that were acknowledged before the call.
func (m Inspector) Times(ctx context.Context, r *inspectpb.TimesRequest) (*inspectpb.TimesResponse, error) {
	if err := m.Node.LinearizableRead(ctx); err != nil {
		return nil, err
	}
	table := m.Parts.Times.Table(r.MinRevision - 1)
	revisions := &inspectpb.Revisions{Current: table.Current, Compacted: m.Store.CompactRevision()}
	return &inspectpb.TimesResponse{Member: m.self(), Revisions: revisions, Spans: table.Proto()}, nil
}

// Times returns when the revisions were written.
func (f *Files) Times() times.Table { return f.times }
