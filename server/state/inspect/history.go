package inspect

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// History returns the changes of the keys in a range.
func (m Inspector) History(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error) {
	if r.CompactRevision < 0 {
		return nil, status.Errorf(codes.InvalidArgument, "compact_revision is %d, but must not be negative",
			r.CompactRevision)
	}
	resp, err := m.keys().historyOf(ctx, r)
	if err != nil || r.CompactRevision == 0 {
		return resp, err
	}
	key, end := orAll(r.Key, r.RangeEnd)
	removed, err := m.Store.Removable(ctx, key, end, r.CompactRevision)
	if err != nil {
		return nil, err
	}
	resp.RemovedChanges = &removed
	return resp, nil
}

const (
	usualKeys, mostKeys = 100, 1000
	usualChangesOfRange = 2000
)

func (k keys) historyOf(ctx context.Context, r *inspectpb.HistoryRequest) (*inspectpb.HistoryResponse, error) {
	resp := &inspectpb.HistoryResponse{Member: k.self(), Revisions: k.revisions()}
	q := mvcc.HistoryQuery{From: r.MinRevision, To: r.MaxRevision}
	q.Key, q.End = orAll(r.Key, r.RangeEnd)
	if q.To == 0 {
		q.To = resp.Revisions.Current
	}
	if q.From < 0 || q.To < q.From {
		return nil, status.Errorf(codes.InvalidArgument, "invalid range of revisions: %d to %d", q.From, q.To)
	}
	var err error
	if q.Keys, err = limit("key_limit", r.KeyLimit, usualKeys, mostKeys); err != nil {
		return nil, err
	}
	if q.Changes, err = limit("change_limit", r.ChangeLimit, usualChangesOfRange, mostChanges); err != nil {
		return nil, err
	}
	values, err := k.values(r.ValueLimit, resp.Revisions)
	if err != nil {
		return nil, err
	}
	found, err := k.Histories(ctx, q)
	if err != nil {
		return nil, err
	}
	resp.MoreKeys, resp.CutBelow = found.MoreKeys, found.CutBelow
	for _, h := range found.Keys {
		// Keys count towards the maximum size of the answer, because a single key can be as large as a request.
		if values.left -= len(h.Key); values.left < 0 {
			resp.MoreKeys = true
			break
		}
		changes, err := values.changes(h.Changes)
		if err != nil {
			return nil, err
		}
		// Omit the key if a running compaction is about to delete all its changes.
		if len(changes) == 0 && len(h.Changes) > 0 {
			continue
		}
		key := &inspectpb.KeyHistory{Key: []byte(h.Key), Changes: changes}
		if first := max(q.From, found.CutBelow); r.WithEarlier && first > 1 {
			if key.Earlier, err = values.lastBefore(ctx, key.Key, first); err != nil {
				return nil, err
			}
		}
		resp.Keys = append(resp.Keys, key)
	}
	return resp, nil
}

// lastBefore returns the last change of a key below a revision, or nil if there is none.
func (v *values) lastBefore(ctx context.Context, key []byte, rev int64) (*inspectpb.Change, error) {
	found, err := v.Histories(ctx, mvcc.HistoryQuery{Key: key, To: rev - 1, Keys: 1, Changes: 1})
	if err != nil || len(found.Keys) == 0 {
		return nil, err
	}
	all := found.Keys[0].Changes
	changes, err := v.changes(all[len(all)-1:])
	if len(changes) == 0 {
		return nil, err
	}
	return changes[0], nil
}
