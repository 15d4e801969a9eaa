package raftnode

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
)

// leaderWatch records the current leader and signals changes.
type leaderWatch struct {
	mu struct {
		sync.Mutex
		lead    uint64
		term    uint64    // the term in which this leader was elected
		elected time.Time // when a leader was last elected
		// certain is the last time at which no other leader can have existed for long (see tick). It is used only while this member leads.
		// It has no monotonic clock reading, because that clock stands still while the machine is suspended.
		certain time.Time
		// tenure ends at the next change.
		tenure context.Context
		end    context.CancelFunc
	}
}

func (l *leaderWatch) init() { l.mu.tenure, l.mu.end = context.WithCancel(context.Background()) }

func (l *leaderWatch) set(lead, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.lead, l.mu.term = lead, term
	if lead != raft.None {
		l.mu.elected = time.Now()
		l.mu.certain = l.mu.elected.Round(0)
	}
	l.mu.end()
	l.mu.tenure, l.mu.end = context.WithCancel(context.Background())
}

func (l *leaderWatch) get() (lead uint64, elected time.Time, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.lead, l.mu.elected, l.mu.tenure.Done()
}

// Lead returns the ID of the leader as known to this member, or 0 if none is known.
func (n *Node) Lead() uint64 {
	lead, _, _ := n.leader.get()
	return lead
}

// LeaderChanged returns a channel that is closed at the next change of the leader, including the loss of the leader.
func (n *Node) LeaderChanged() <-chan struct{} {
	_, _, changed := n.leader.get()
	return changed
}

// AfterLeaderChange is like context.AfterFunc, for the event of LeaderChanged.
func (n *Node) AfterLeaderChange(f func()) (stop func() bool) {
	n.leader.mu.Lock()
	defer n.leader.mu.Unlock()
	return context.AfterFunc(n.leader.mu.tenure, f)
}

// IsLeader reports whether this member considers itself the leader. Another member may have been elected in the meantime.
func (n *Node) IsLeader() bool { return n.Lead() == n.cfg.ID }

// LeadingTerm returns the term in which this member considers itself the leader, or 0 if it does not.
func (n *Node) LeadingTerm() uint64 {
	n.leader.mu.Lock()
	defer n.leader.mu.Unlock()
	if n.leader.mu.lead != n.cfg.ID {
		return 0
	}
	return n.leader.mu.term
}

// tick is called with each tick of raft. If the ticks arrive in time, a leader that has lost its followers steps down when they elect
// another one. After a pause of the process, for example because its virtual machine was suspended, another leader may have existed for any
// time.
func (l *leaderWatch) tick(now time.Time, electionTimeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.mu.certain) <= electionTimeout {
		l.mu.certain = now.Round(0)
	}
}

// confirm is called on the leader when a majority has answered a request that was sent at the given time.
func (l *leaderWatch) confirm(sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if sent.After(l.mu.certain) {
		l.mu.certain = sent.Round(0)
	}
}

// ConfirmLeadership returns ErrNotLeader if this member is not the leader. It asks the other members only if this process was paused.
// Otherwise, another leader may already exist, but for no longer than about one election timeout.
func (n *Node) ConfirmLeadership(ctx context.Context) error {
	term := n.LeadingTerm()
	if term == 0 {
		return ErrNotLeader
	}
	n.leader.mu.Lock()
	certain := time.Since(n.leader.mu.certain) <= n.cfg.electionTimeout()
	n.leader.mu.Unlock()
	if certain {
		return nil
	}
	if err := n.ReadInRound(ctx); err != nil { // only a round updates certain
		return err
	}
	if n.LeadingTerm() != term {
		return ErrNotLeader
	}
	return nil
}

// TransferLeadership transfers leadership to another voting member, and returns when this member follows the new leader.
// Only the leader can do this.
func (n *Node) TransferLeadership(ctx context.Context, to uint64) error {
	var refusal error
	term := uint64(0)
	err := n.loop.call(func(l *loop) {
		switch {
		case l.raft.role != raft.StateLeader:
			refusal = ErrNotLeader
		case !slices.Contains(l.raft.conf.inForce().GetVoters(), to):
			refusal = ErrBadTransferee
		case to != n.cfg.ID:
			l.raft.raw.TransferLeader(to)
		}
		term = l.raft.term
	})
	if err != nil || refusal != nil {
		return cmp.Or(err, refusal)
	}
	// Raft gives up a transfer after one election timeout. The second election timeout leaves time for the new leader's first message to
	// arrive.
	deadline := time.NewTimer(2 * n.cfg.electionTimeout())
	defer deadline.Stop()
	for {
		lead, _, changed := n.leader.get()
		if lead == to {
			return nil
		}
		if lead != raft.None && lead != n.cfg.ID && n.indexes.term.Load() > term {
			return ErrTimeoutLeaderTransfer
		}
		select {
		case <-changed:
		case <-deadline.C:
			return ErrTimeoutLeaderTransfer
		case <-ctx.Done():
			return ctx.Err()
		case <-n.life.stopping:
			return n.life.stopped()
		}
	}
}
