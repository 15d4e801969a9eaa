package inspect

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Page returns the contents of one page of the database file.
func (m Inspector) Page(ctx context.Context, r *inspectpb.PageRequest) (*inspectpb.PageResponse, error) {
	resp, err := pageOf(ctx, m.Backend, m.self, r)
	if err == nil && resp.Kind == backend.PageMeta {
		o := m.Backend.Origin()
		resp.Origin = &inspectpb.Origin{
			Opened: o.Opened.UnixNano(), Replacements: o.Replacements,
			Defragmented: o.Defragmented, BytesBefore: o.SizeBefore, BytesAfter: o.SizeAfter,
		}
	}
	return resp, err
}

const (
	usualElements, mostElements = 200, 2000
	keyShown                    = 256 // bytes
)

func pageOf(ctx context.Context, db database, self func() *inspectpb.Member, r *inspectpb.PageRequest) (*inspectpb.PageResponse, error) {
	elements, err := limit("limit", r.Limit, usualElements, mostElements)
	if err != nil {
		return nil, err
	}
	if r.Page < 0 || r.Skip < 0 {
		return nil, status.Errorf(codes.InvalidArgument, "page is %d and skip is %d, but they must not be negative", r.Page, r.Skip)
	}
	p, err := db.Page(ctx, uint64(r.Page), int(r.Skip), elements)
	if errors.Is(err, backend.ErrNoPage) {
		return nil, status.Errorf(codes.NotFound, "%[2]s has no page %[1]d", r.Page, db.Path())
	}
	if err != nil {
		return nil, err
	}
	resp := &inspectpb.PageResponse{
		Page: r.Page, Kind: p.Kind, Bucket: p.Bucket, Overflow: int64(p.Overflow), UsedBytes: p.Used, PageSize: int64(p.PageSize),
		Count: int64(p.Count), Member: self(),
	}
	for _, id := range p.Path {
		resp.Path = append(resp.Path, int64(id))
	}
	for i := range p.Elements {
		e := &p.Elements[i]
		resp.Elements = append(resp.Elements, &inspectpb.Element{
			Key: e.Key[:min(len(e.Key), keyShown)], Text: elementText(&p, e), Child: int64(e.Child), KeyBytes: e.KeyBytes, ValueBytes: e.ValueBytes,
		})
	}
	if p.Meta != nil {
		resp.Elements = metaElements(p.Meta)
		resp.Count = int64(len(resp.Elements))
	}
	return resp, nil
}
