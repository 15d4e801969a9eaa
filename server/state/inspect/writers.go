package inspect

import (
	"context"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Writers returns the clients of all members that have written in the last hour.
func (m Inspector) Writers(ctx context.Context, r *inspectpb.WritersRequest) (*inspectpb.WritersResponse, error) {
	most, err := limit("limit", r.Limit, usualRows, mostRows)
	if err != nil {
		return nil, err
	}
	writers, missing := m.Parts.Writers(ctx)
	return &inspectpb.WritersResponse{
		Member: m.self(), Writers: writers[:min(most, len(writers))], Total: int64(len(writers)), Missing: missing,
	}, nil
}
