package raftnode

import (
	"sync"
	"sync/atomic"
	"time"
)

const waiterShards = 16

// waiters maps the ID of each command to the proposal whose call waits for the result.
//
// Invariant: only the goroutine that removes a proposal may finish it.
type waiters struct {
	count  atomic.Int64
	shards [waiterShards]struct {
		sync.Mutex
		byID map[uint64]*proposal
	}
}

func (w *waiters) init() {
	for i := range w.shards {
		w.shards[i].byID = make(map[uint64]*proposal)
	}
}

func (w *waiters) len() int { return int(w.count.Load()) }

func (w *waiters) add(p *proposal) {
	s := &w.shards[p.id%waiterShards]
	s.Lock()
	s.byID[p.id] = p
	s.Unlock()
	w.count.Add(1)
}

// get returns the proposal of the command with this ID, or nil if no call waits for its result.
func (w *waiters) get(id uint64) *proposal {
	s := &w.shards[id%waiterShards]
	s.Lock()
	defer s.Unlock()
	return s.byID[id]
}

// remove removes a proposal and returns it, or nil if there is none with this ID.
func (w *waiters) remove(id uint64) *proposal {
	s := &w.shards[id%waiterShards]
	s.Lock()
	defer s.Unlock()
	p := s.byID[id]
	if p != nil {
		delete(s.byID, id)
		w.count.Add(-1)
	}
	return p
}

// fail removes p and answers it with err. It returns false if p was already removed.
func (w *waiters) fail(p *proposal, err error) bool {
	if w.remove(p.id) == nil {
		return false
	}
	p.gone.Store(true)
	p.finish(Result{}, err)
	return true
}

// failIf removes every proposal for which fn returns an error, and answers it with that error.
func (w *waiters) failIf(fn func(p *proposal) error) {
	for i := range w.shards {
		s := &w.shards[i]
		s.Lock()
		for id, p := range s.byID {
			if err := fn(p); err != nil {
				delete(s.byID, id)
				w.count.Add(-1)
				p.gone.Store(true)
				p.finish(Result{}, err)
			}
		}
		s.Unlock()
	}
}

func (w *waiters) failAll(err error) {
	w.failIf(func(*proposal) error { return err })
}

// expire answers every proposal whose deadline has passed. It calls reason to get the error for each of them.
func (w *waiters) expire(now time.Time, reason func(p *proposal) error) {
	w.failIf(func(p *proposal) error {
		if now.Before(p.deadline) {
			return nil
		}
		return reason(p)
	})
}

// forgetTerms is called when this member has received the state instead of the entries that it lacked. The state may or may not contain the
// effects of earlier proposals. failDropped must therefore not report them as lost, and their calls end with a timeout.
func (w *waiters) forgetTerms() {
	w.failIf(func(p *proposal) error {
		p.term.Store(0)
		return nil
	})
}

// failDropped is called when the first entry of the given term is about to be applied. In the log, that entry comes after all entries of
// earlier terms. So a proposal that was appended in an earlier term and has not been applied by now is not in the log, and never will be.
//
// Such proposals are returned, so that they can be proposed again. Those that get only one attempt, or belong to the
// leader of their term, fail with ErrLeaderChanged.
func (w *waiters) failDropped(term uint64) (lost []*proposal) {
	w.failIf(func(p *proposal) error {
		if t := p.term.Load(); t != 0 && t < term {
			if p.once || p.leading != 0 {
				return ErrLeaderChanged
			}
			p.term.Store(0)
			lost = append(lost, p)
		}
		return nil
	})
	return lost
}
