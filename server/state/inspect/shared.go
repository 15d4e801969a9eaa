package inspect

import (
	"context"
	"sync"
	"time"
)

// shared lets one caller at a time execute an expensive read. The others wait, and those with the same request receive the same answer.
type shared[R any] struct {
	turn chan struct{} // holds a token while a caller reads

	mu      sync.Mutex
	request string    // the request that latest answers
	latest  R         // immutable
	whole   bool      // latest is complete, not partial
	ended   time.Time // when the last complete answer was stored in latest
}

func newShared[R any]() *shared[R] { return &shared[R]{turn: make(chan struct{}, 1)} }

// reportEvery is the interval at which waiting callers receive partial answers.
const reportEvery = time.Second

// ask waits for the caller's turn, calls read and returns its answer. If another caller has completed the same request in the meantime, ask
// returns that answer instead. ask passes partial answers to send. If send is slow, some of them are dropped, so that read is not delayed.
func (s *shared[R]) ask(ctx context.Context, request string, send func(R) error, read func(report func(R) error) (R, error)) (R, error) {
	var none R
	came := time.Now()
	if err := s.wait(ctx, request, send); err != nil {
		return none, err
	}
	if answer, ok := s.answerSince(request, came); ok {
		<-s.turn
		return answer, nil
	}
	out := newOutbox(send)
	answer, err := read(func(part R) error {
		s.publish(request, part, false)
		return out.offer(part)
	})
	if err == nil {
		s.publish(request, answer, true)
	}
	<-s.turn
	if failed := out.close(); err == nil {
		err = failed
	}
	if err != nil {
		return none, err
	}
	return answer, nil
}

// wait blocks until it is the caller's turn. While another caller executes the same request, wait calls send with the partial answers.
func (s *shared[R]) wait(ctx context.Context, request string, send func(R) error) error {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for {
		select {
		case s.turn <- struct{}{}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
			s.mu.Lock()
			latest, partial := s.latest, s.request == request && !s.whole
			s.mu.Unlock()
			if partial {
				if err := send(latest); err != nil {
					return err
				}
			}
		}
	}
}

func (s *shared[R]) publish(request string, answer R, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.request, s.latest, s.whole = request, answer, whole
	if whole {
		s.ended = time.Now()
	}
}

// answerSince returns the answer to a request if it was completed after the given time.
func (s *shared[R]) answerSince(request string, moment time.Time) (answer R, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.request != request || !s.whole || s.ended.Before(moment) {
		return answer, false
	}
	return s.latest, true
}

// outbox sends partial answers on a goroutine of its own. Answers that arrive while it is sending are dropped.
type outbox[R any] struct {
	next chan R
	done chan struct{}
	err  error // returned by send; set before done is closed
}

func newOutbox[R any](send func(R) error) *outbox[R] {
	o := &outbox[R]{next: make(chan R), done: make(chan struct{})}
	go func() {
		defer close(o.done)
		for part := range o.next {
			if o.err = send(part); o.err != nil {
				return
			}
		}
	}()
	return o
}

// offer sends a partial answer unless another one is being sent. If an earlier send has failed, it returns that error.
func (o *outbox[R]) offer(part R) error {
	select {
	case o.next <- part:
	case <-o.done:
		return o.err
	default:
	}
	return nil
}

// close waits until the last send has returned.
func (o *outbox[R]) close() error {
	close(o.next)
	<-o.done
	return o.err
}
