package likeetcd

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
)

// place is the key of a caller in the queue of a lock or an election. It is learned from the transactions that the call proposes: the first
// one creates or reads the key, and a later one deletes it if the caller gives up. The methods do nothing on a nil place.
type place struct {
	entered *pb.ResponseHeader // of the first transaction; nil until it is applied
	key     []byte
	rev     int64 // create revision of key
	lease   int64
}

// SkipsTakeover reports whether a failed call of Lock or Campaign deletes its key even if a repeated call has been
// granted. In return, a repeated call creates no revision. e may be nil.
func (e *Etcd) SkipsTakeover() bool { return e != nil }

type placeKey struct{}

// placeOf returns the place of a call of Lock or Campaign, and nil for other calls.
func placeOf(ctx context.Context) *place {
	p, _ := ctx.Value(placeKey{}).(*place)
	return p
}

// proposing removes the user from the deletion of the key, so that the deletion is refused if authentication is enabled.
func (p *place) proposing(req *pb.InternalRaftRequest) {
	if p != nil && req.Header != nil && req.Txn != nil && req.Txn.Success[0].GetRequestDeleteRange() != nil {
		req.Header = &pb.RequestHeader{}
	}
}

// applied notes the key if value is the response to the first transaction.
func (p *place) applied(req *pb.InternalRaftRequest, value any) {
	response, _ := value.(*pb.TxnResponse)
	if p == nil || p.entered != nil || response == nil {
		return
	}
	put := req.Txn.Success[0].GetRequestPut()
	*p = place{entered: response.Header, key: put.Key, rev: response.Header.Revision, lease: put.Lease}
	if !response.Succeeded {
		p.rev = response.Responses[0].GetResponseRange().Kvs[0].CreateRevision
	}
}

// queue serves Lock and Campaign. A caller whose key is deleted continues to wait for its turn. Lock then fails, and Campaign succeeds.
func (e *Etcd) queue(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	p := &place{}
	response, err := handler(context.WithValue(ctx, placeKey{}, p), req)
	lost := errors.Is(err, apierror.ErrLockExpired) || errors.Is(err, apierror.ErrNotElected)
	if lost {
		if err := e.awaitTurn(ctx, p); err != nil {
			return nil, err
		}
	}
	if lost || err == nil { // the turn may have come during a defragmentation
		if err := e.block.await(ctx); err != nil {
			return nil, err
		}
	}
	campaign, ok := req.(*v3electionpb.CampaignRequest)
	if !lost || !ok {
		return response, err
	}
	leader := &v3electionpb.LeaderKey{Name: campaign.Name, Key: p.key, Rev: p.rev, Lease: p.lease}
	return &v3electionpb.CampaignResponse{Header: p.entered, Leader: leader}, nil
}

// awaitTurn blocks until the queue contains no key that is older than p.
func (e *Etcd) awaitTurn(ctx context.Context, p *place) error {
	prefix := p.key[:bytes.LastIndexByte(p.key, '/')+1]
	end := keyrange.PrefixEnd(prefix)
	deletions := e.self.Hub.NewStream()
	defer deletions.Close()
	if _, _, err := deletions.Create(watch.CreateOptions{Key: prefix, End: end, NoPut: true}); err != nil {
		return err
	}
	for {
		queued, err := e.self.Store.Range(ctx, prefix, end, mvcc.RangeOptions{KeysOnly: true})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(queued.KVs, func(kv *mvccpb.KeyValue) bool { return kv.CreateRevision < p.rev }) {
			return nil
		}
		if _, err := deletions.Next(ctx); err != nil {
			return err
		}
	}
}
