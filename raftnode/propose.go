package raftnode

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// proposal is a command or a configuration change, and the call that waits for its result.
type proposal struct {
	id        uint64
	data      []byte
	confEntry bool
	alone     bool // must not share its entry with other commands
	clients   bool // a client's write; see isClientWrite
	once      bool // see Config.ProposesOnce
	// leading is the only term in which the command may be proposed, with this member as leader. 0 allows any term and leader.
	leading  uint64
	start    time.Time
	deadline time.Time
	leases   *meantLeases // nil except for ProposeForLeases

	// The outcome is valid when done is closed.
	done   chan struct{}
	result Result
	err    error

	// gone means that no call waits for the outcome any more, so the command need not be proposed.
	gone atomic.Bool
	// term is the term in which the proposal was shipped, or 0. Only the leader of that term can append it to the log.
	term atomic.Uint64
	// shipped means that a leader may have received the proposal, so it may still be applied. Only the loop accesses it.
	shipped bool
	// slot means that this proposal is the first one in a shipment, so that the shipment ends when the call of this proposal returns. The
	// loop sets slot before raft receives the proposal.
	slot bool
}

// finish sets the outcome, and wakes the call. Only the goroutine that has removed the proposal from waiters may call it.
func (p *proposal) finish(result Result, err error) {
	p.result, p.err = result, err
	close(p.done)
}

// Propose replicates a request, and returns its result when this member has applied it. It sets the ID in the request's header.
//
// After an error, the request may have been applied, or may be applied later, unless NeverApplied(err) is true.
func (n *Node) Propose(ctx context.Context, req *pb.InternalRaftRequest) (Result, error) {
	return n.ProposeAsLeader(ctx, 0, req)
}

// ProposeAsLeader is like Propose, for commands that only the leader of the given term may issue (see LeadingTerm). The command is never
// forwarded to another leader. If this member does not lead in that term, the error is ErrNotLeader.
func (n *Node) ProposeAsLeader(ctx context.Context, term uint64, req *pb.InternalRaftRequest) (Result, error) {
	return n.propose(ctx, term, req, nil)
}

func (n *Node) propose(
	ctx context.Context, term uint64, req *pb.InternalRaftRequest, leases *meantLeases,
) (Result, error) {
	if isOwn(req) && n.cfg.plainLog() {
		return Result{}, ErrPlainLog
	}
	size, err := n.identify(req)
	if err != nil {
		return Result{}, err
	}
	start, clients := time.Now(), isClientWrite(req)
	if clients {
		if err := n.admission.enter(ctx, size); err != nil {
			n.countFailure(req, term, err) // in etcd, the command would have waited in the log instead
			return Result{}, err
		}
		defer n.admission.leave(size)
	} else if err := n.admission.admitOther(); err != nil {
		return Result{}, err
	}
	data := make([]byte, size)
	if _, err := req.MarshalToSizedBufferVT(data); err != nil {
		return Result{}, err
	}
	p := n.newProposal(req.Header.ID, data, start)
	p.clients, p.once = clients, n.cfg.ProposesOnce != nil && n.cfg.ProposesOnce(ctx)
	p.alone = req.OnlineRestore != nil || req.Alarm != nil
	p.leading, p.leases = term, leases
	n.waiters.add(p)
	if n.cfg.Observer.Event != nil {
		n.cfg.report(Event{Kind: Proposed, Entries: []*raftpb.Entry{{Data: data}}})
	}
	result, err := n.await(ctx, p, n.submit)
	n.countFailure(req, term, err)
	return result, err
}

// submit passes a command to the loop.
//
// Go runs a goroutine that has just been woken ahead of those that already wait for a processor. So the loop would propose the first
// command alone, although the calls for many more are about to run. Each entry costs a turn of the loop and a sync, however few commands
// it has. Therefore a call that finds the queue empty lets the waiting goroutines run before it wakes the loop. With 10 to 1000 clients,
// this saves about a tenth of the processor time of a put. The loop itself must not yield, because that would delay heartbeats.
//
// BenchmarkPropose shows the gain.
func (n *Node) submit(p *proposal) {
	if !p.clients || n.loop.crowd.arrivesAlone() {
		n.loop.proposals.put(p)
	} else if first := n.loop.proposals.add(p); first {
		runtime.Gosched()
		signal(n.loop.wake)
	}
}

// crowd tells calls whether other commands are likely to arrive together with theirs. If a command arrives alone, yielding only wakes
// another thread. That costs a single client about 3 % more processor time.
type crowd struct {
	lone atomic.Int64 // the number of consecutive shipments with a single command; written by the loop
}

// loneShipments is the number of consecutive shipments with a single command, after which calls stop yielding.
const loneShipments = 8

// arrivesAlone reports whether the latest commands have all arrived alone, so that the next one probably does, too.
func (c *crowd) arrivesAlone() bool { return c.lone.Load() >= loneShipments }

func (c *crowd) noteShipment(commands int) {
	if commands == 1 {
		c.lone.Add(1)
	} else {
		c.lone.Store(0)
	}
}

// CheckSize returns ErrRequestTooLarge if Propose would refuse req because of its size.
func (n *Node) CheckSize(req *pb.InternalRaftRequest) error {
	_, err := n.identify(req)
	return err
}

// identify sets the ID in the request's header, and returns the size of the encoded request. The ID counts towards the size.
func (n *Node) identify(req *pb.InternalRaftRequest) (size int, err error) {
	if req.Header == nil {
		req.Header = &pb.RequestHeader{}
	}
	req.Header.ID = n.ids.Next()
	size = req.SizeVT()
	if size > n.cfg.MaxRequestBytes {
		return 0, ErrRequestTooLarge
	}
	return size, nil
}

// ProposeConfChangeAsLeader replicates a membership change, and returns its result when this member has applied it. It
// sets the ID of the change. The cluster can process only one change at a time, so further changes wait. Unless term
// is 0, only the leader of this term may decide the change; see ProposeAsLeader.
func (n *Node) ProposeConfChangeAsLeader(ctx context.Context, term uint64, cc *raftpb.ConfChange) (Result, error) {
	cc.Id = new(n.ids.Next())
	data, err := proto.Marshal(cc)
	if err != nil {
		return Result{}, err
	}
	if err := n.admission.admitOther(); err != nil {
		return Result{}, err
	}
	p := n.newProposal(cc.GetId(), data, time.Now())
	p.confEntry, p.leading = true, term
	n.waiters.add(p)
	return n.await(ctx, p, n.submitChange)
}

// submitChange passes a membership change to the loop.
func (n *Node) submitChange(p *proposal) {
	n.loop.calls.put(func(l *loop) { l.changes.waiting = append(l.changes.waiting, p) })
}

func (n *Node) newProposal(id uint64, data []byte, start time.Time) *proposal {
	return &proposal{id: id, data: data, start: start, deadline: start.Add(n.cfg.RequestTimeout), done: make(chan struct{})}
}

// await submits p, unless ctx has already ended, and blocks until p has an outcome.
func (n *Node) await(ctx context.Context, p *proposal, submit func(*proposal)) (Result, error) {
	if err := ctx.Err(); err != nil {
		n.abandon(p, err)
	} else {
		defer afterFunc(ctx, func() { n.abandon(p, ctx.Err()) })()
		submit(p)
	}
	// If the node has not begun to stop, failAll will still find this proposal. Otherwise, it may have been added too late for that.
	if n.life.isStopping() {
		select {
		case <-p.done:
		case <-n.life.done:
			n.abandon(p, n.life.stopped())
		}
	}
	<-p.done
	return p.result, p.err
}

// countFailure reports the error of a proposal to the observer, if etcd would count it. Operators get alerts for a few
// failures in an hour, so a healthy cluster must have none. Commands that etcd does not have are withdrawn routinely,
// and those of a leader end with its term.
func (n *Node) countFailure(req *pb.InternalRaftRequest, term uint64, err error) {
	if err == nil || n.cfg.Observer.ProposalFailed == nil || isOwn(req) || n.life.isStopping() {
		return
	}
	deposed := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrLeaderChanged) || errors.Is(err, ErrTransferring)
	if term == 0 || !deposed && !errors.Is(err, context.Canceled) && !errors.Is(err, ErrLeaseEnding) {
		n.cfg.Observer.ProposalFailed()
	}
}

// abandon ends the call of p with an error, unless p already has an outcome. It does not block.
func (n *Node) abandon(p *proposal, err error) {
	if n.waiters.fail(p, err) {
		// The end of this call may end a shipment. Wake the loop, because it can then ship other commands.
		signal(n.loop.wake)
	}
}

// afterFunc is like context.AfterFunc, for a function that does not block. The context of a gRPC call has a method for this, which costs
// much less than a select on its channel, or than the context that context.AfterFunc would derive from it.
func afterFunc(ctx context.Context, f func()) (stop func() bool) {
	if direct, ok := ctx.(interface{ AfterFunc(func()) func() bool }); ok {
		return direct.AfterFunc(f)
	}
	return context.AfterFunc(ctx, f)
}
