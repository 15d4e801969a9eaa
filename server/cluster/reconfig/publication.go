package reconfig

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// publicationInterval is the interval at which a member publishes the position that its log has reached, if anything was written since the
// last time.
const publicationInterval = time.Minute

// Publication writes information about this member to the replicated state: its name, its client URLs, and the position that its log has
// reached (see package selfcheck).
type Publication struct {
	ID         uint64
	Name       string
	ClientURLs []string
	PlainLog   bool // --plain-log: the log may contain only entries that etcd understands
	Joined     bool // whether the member was started with --join
	Node       *raftnode.Node
	Store      *mvcc.Store
	Cluster    *membership.Cluster
	Log        proposal.Log
	// Reached is called with each position before the position is published.
	Reached func(raftnode.Position)
	// Moved contains the client URLs after this member has got another address. They replace ClientURLs. Moved may be nil.
	Moved    *atomic.Pointer[[]string]
	Replaced <-chan struct{} // signals that a state transfer replaced the state
	Programs <-chan struct{} // signals that the result of Cluster.Programs changed
	Ready    <-chan struct{} // closed when this member serves clients
	Logger   *zap.Logger
}

// Publish publishes this member for the first time after a start. It retries until it succeeds, and returns false if ctx ends first.
func (p Publication) Publish(ctx context.Context) bool {
	for {
		err := p.try(ctx)
		if err == nil {
			break
		}
		if errors.Is(err, errStateReplaced) {
			continue
		}
		p.Logger.Warn("failed to publish local member to cluster through raft", zap.Error(err))
		if routine.Sleep(ctx, proposal.RetryInterval) != nil {
			return false
		}
	}
	p.Logger.Info("published local member to cluster through raft",
		zap.String("name", p.Name), zap.Strings("client-urls", p.ClientURLs))
	return true
}

// errStateReplaced ends a proposal whose result was lost because a state transfer replaced the state. The new state may already include the
// proposal.
var errStateReplaced = errors.New("the state was replaced")

// try proposes the publication once. It returns errStateReplaced if a state transfer has replaced the state in the meantime. The new state
// may already include the proposed entry. This member then never applies the entry itself, so the proposal would never get a result.
func (p Publication) try(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if routine.Await(ctx, p.Replaced) == nil {
			cancel(errStateReplaced)
		}
	})
	defer func() { cancel(nil); watcher.Wait() }()
	err := p.Propose(ctx)
	if err != nil && context.Cause(ctx) != nil {
		return context.Cause(ctx)
	}
	return err
}

// Propose publishes the name, the client URLs and the position of the log. It first executes a linearizable read, which needs a leader.
// After this read, the log contains an entry from an elected leader, so the published position cannot be from before the first election.
func (p Publication) Propose(ctx context.Context) error {
	if err := p.Node.LinearizableRead(ctx); err != nil {
		return err
	}
	return p.ProposeWish(ctx, p.Cluster.PlainLogWish())
}

// ProposeWish is like Propose, but publishes wish instead of the recorded request for a plain log. It executes no linearizable read, so the
// caller must have done this.
func (p Publication) ProposeWish(ctx context.Context, wish membership.PlainLogWish) error {
	if p.Moved != nil && p.Moved.Load() != nil {
		p.ClientURLs = *p.Moved.Load()
	}
	reached := p.Node.Reached()
	p.Reached(reached)
	r := &pb.ClusterMemberAttrSetRequest{
		Member_ID: p.ID, MemberAttributes: &pb.Attributes{Name: p.Name, ClientUrls: p.ClientURLs},
		LogTerm: reached.Term, LogIndex: reached.Index, PlainLog: p.PlainLog,
		Joined: p.Joined, ConfirmsCalls: true,
	}
	if wish.Time != 0 {
		r.PlainLogWish = &pb.PlainLogWish{Time: wish.Time, Plain: wish.Plain}
	}
	return p.Log.ProposeOwn(ctx, &pb.InternalRaftRequest{ClusterMemberAttrSet: r})
}

// Renew publishes this member again every publicationInterval, if the revision has changed since the last time. It also does so whenever
// a member changes its program. etcd and earlier releases do not store all that this member has published, so it is
// missing in the state that such a program leaves behind, or sends to another member.
//
// Renew publishes for the first time as soon as the member serves clients. This position includes the entry that Publish has written. So if
// the directory is later replaced with a copy from before this start, the other members detect it, even if nothing else was written.
func (p Publication) Renew(ctx context.Context) {
	if routine.Await(ctx, p.Ready) != nil {
		return
	}
	published := int64(0) // the revision of the store at the last publication
	var publishedFor membership.Programs
	for {
		revision, programs := p.Store.Revision(), p.Cluster.Programs()
		if revision != published || programs != publishedFor {
			switch err := p.Propose(ctx); {
			case err == nil:
				published, publishedFor = revision, programs
			case ctx.Err() == nil:
				p.Logger.Warn("cannot publish how far the log reaches, will try again", zap.Error(err))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-p.Programs:
		case <-time.After(publicationInterval):
		}
	}
}
