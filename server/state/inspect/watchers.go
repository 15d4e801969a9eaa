package inspect

import (
	"context"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

const (
	usualRows = 100
	mostRows  = 10000
)

// Watchers returns the progress of this member's watchers.
func (m Inspector) Watchers(_ context.Context, r *inspectpb.WatchersRequest) (*inspectpb.WatchersResponse, error) {
	most, err := limit("limit", r.Limit, usualRows, mostRows)
	if err != nil {
		return nil, err
	}
	positions, stats := m.Hub.Positions(most), m.Hub.Stats()
	resp := &inspectpb.WatchersResponse{
		Member: m.self(), Revisions: m.revisions(), Streams: stats.Streams, Total: stats.Watchers,
	}
	for _, p := range positions {
		w := &inspectpb.Watcher{
			Stream: p.Stream, Id: p.ID, Key: p.Key, RangeEnd: p.End, NextRevision: p.Next, State: p.State, Queued: p.Queued,
		}
		if p.Client != nil {
			w.Client = p.Client.String()
		}
		resp.Watchers = append(resp.Watchers, w)
	}
	return resp, nil
}
