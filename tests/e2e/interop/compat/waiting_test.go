package compat

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// waiting is a running Lock or Campaign call on one cluster.
type waiting struct {
	st     step
	cancel context.CancelFunc
	done   chan struct{} // closed when answer is set
	answer answer
	rev    int64 // create revision of the call's key in the queue; 0 if the key has not been found yet
	waited bool  // other callers were ahead in the queue
}

// place returns the key with which a Lock or Campaign call waits in the queue, and the prefix that all keys in this
// queue have.
func place(req proto.Message) (prefix, key []byte) {
	var name []byte
	var lease int64
	switch r := req.(type) {
	case *v3lockpb.LockRequest:
		name, lease = r.Name, r.Lease
	case *v3electionpb.CampaignRequest:
		name, lease = r.Name, r.Lease
	}
	return append(slices.Clip(name), '/'), fmt.Appendf(nil, "%s/%x", name, lease)
}

// queue returns the create revisions of all keys with the prefix. own is the create revision of the given key, or 0 if
// it does not exist.
func (s *side) queue(member int, prefix, key []byte) (all []int64, own int64) {
	end := slices.Clone(prefix)
	end[len(end)-1]++
	a := s.do(step{member: member, req: &pb.RangeRequest{Key: prefix, RangeEnd: end}})
	if a.err != nil {
		return nil, 0
	}
	for _, kv := range a.messages[0].(*pb.RangeResponse).Kvs {
		all = append(all, kv.CreateRevision)
		if string(kv.Key) == string(key) {
			own = kv.CreateRevision
		}
	}
	slices.Sort(all)
	return all, own
}

// begin starts a call that may wait. If another call with the same key is still waiting, begin does nothing, because
// the test could not know when the second call reads the key.
func (p *pair) begin(st step) error {
	prefix, key := place(st.req)
	all, own := p.theirs.queue(st.member, prefix, key)
	if own != 0 && all[0] != own {
		return nil
	}
	p.catchUp(st.member)
	for _, s := range []*side{p.ours, p.theirs} {
		ctx, cancel := context.WithCancel(context.Background())
		w := &waiting{st: st, cancel: cancel, done: make(chan struct{})}
		s.waits[st.call] = w
		go func() {
			defer close(w.done)
			w.answer = s.ask(ctx, st)
		}()
	}
	p.waits = append(p.waits, st.call)
	clear(p.caughtUp)
	p.caughtUp[st.member] = true
	if err := p.resolve(); err != nil || own == 0 {
		return err
	}
	// The call has found its key, which is a listed difference. One more write keeps the revisions in step.
	switch ours, theirs := p.ours.version(st.member, key), p.theirs.version(st.member, key); {
	case ours > 0 && theirs == 0: // the call has failed, and etcd has deleted the key of the holder
		return p.ours.do(step{member: st.member, req: &pb.DeleteRangeRequest{Key: key}}).err
	case ours == theirs+1: // Upkeep has taken the key over
		again := &pb.PutRequest{Key: key, IgnoreValue: true, IgnoreLease: true}
		return p.theirs.do(step{member: st.member, req: again}).err
	}
	return nil
}

// version returns the version of a key, or 0 if it cannot be read.
func (s *side) version(member int, key []byte) int64 {
	a := s.do(step{member: member, req: &pb.RangeRequest{Key: key}})
	if a.err != nil || len(a.messages[0].(*pb.RangeResponse).Kvs) == 0 {
		return 0
	}
	return a.messages[0].(*pb.RangeResponse).Kvs[0].Version
}

// resolve checks the waiting calls in the order of their arrival. It compares the answers of the calls that no longer
// have to wait.
//
// If the key of a call was deleted, Upkeep refuses the call at once. etcd lets it wait, and may finally return a
// candidate that is no longer the leader. These answers are not compared.
func (p *pair) resolve() error {
	left := p.waits[:0]
	for _, n := range p.waits {
		ours, theirs := p.ours.waits[n], p.theirs.waits[n]
		var got, want state
		p.both(func(s *side) {
			if s == p.ours {
				got = s.awaitState(ours)
			} else {
				want = s.awaitState(theirs)
			}
		})
		switch {
		case got != want:
			return fmt.Errorf("step %d: %v\nupkeep: %v\netcd:   %v", p.played, ours.st, got, want)
		case got == waits:
			left = append(left, n)
			continue
		case got == lost:
			if p.mixed && ours.st.member == etcdOfMixed {
				p.ours.orphans = append(p.ours.orphans, ours)
				delete(p.ours.waits, n)
			} else if err := p.ours.until("the call to fail, because its key was deleted", ours.over); err != nil || ours.answer.err == nil {
				return fmt.Errorf("step %d: the key of %v was deleted: got %v, %v, want an error", p.played, ours.st, ours.answer, err)
			}
			p.theirs.orphans = append(p.theirs.orphans, theirs)
			delete(p.theirs.waits, n)
		default:
			if err := p.compare(ours.st, ours.answer, theirs.answer); err != nil {
				return err
			}
		}
		if theirs.waited {
			p.kinds[callOf(ours.st).name+" that waited"+map[bool]string{true: " and lost its place"}[got == lost]]++
		}
		p.forget(n)
	}
	p.waits = left
	return nil
}

// settleCalls waits until the watchers of the waiting calls are up to date. On etcd, this takes up to 100 ms, and a
// compaction before then ends the call, which is a listed difference.
func (p *pair) settleCalls() error {
	if len(p.waits)+len(p.theirs.orphans) == 0 {
		return nil
	}
	members := slices.Clone(p.theirs.members)
	if p.mixed {
		members = append(members, p.ours.members[etcdOfMixed])
	}
	return p.theirs.until("the watchers of waiting calls", func() bool {
		return !slices.ContainsFunc(members, p.theirs.mayHaveSlowWatchers)
	})
}

func (s *side) mayHaveSlowWatchers(m *proc.Member) bool {
	resp, err := s.web.Get(m.ClientURL + "/metrics")
	if err != nil {
		return true
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	return err != nil || !bytes.Contains(page, []byte("\netcd_debugging_mvcc_slow_watcher_total 0\n"))
}

func (p *pair) forget(n int) {
	for _, s := range []*side{p.ours, p.theirs} {
		if w := s.waits[n]; w != nil {
			w.end()
			delete(s.waits, n)
		}
	}
}

func (w *waiting) end() {
	w.cancel()
	<-w.done
}

func (w *waiting) over() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// state is the state of a call that may wait.
type state string

const (
	waits    state = "waits"
	answered state = "answered"
	lost     state = "its key was deleted"
	late     state = "not answered, although it is first in the queue"
)

// awaitState polls until the call has been answered, its key has been deleted, or other keys are ahead of it in the
// queue. It returns the resulting state.
func (s *side) awaitState(w *waiting) state {
	prefix, key := place(w.st.req)
	for end := time.Now().Add(patience); time.Now().Before(end); {
		all, own := s.queue(w.st.member, prefix, key)
		if w.rev == 0 {
			w.rev = own
		}
		switch {
		case w.waited && own != w.rev:
			return lost
		case w.rev != 0 && len(all) > 0 && all[0] < w.rev:
			w.waited = true
			return waits
		}
		select {
		case <-w.done:
			return answered
		case <-time.After(5 * time.Millisecond):
		}
	}
	return late
}

// giveUp cancels a waiting call, and waits until its key has left the queue.
type giveUp struct{ call int }

func (g giveUp) kind() string   { return "cancel a waiting call" }
func (g giveUp) String() string { return fmt.Sprint("call ", g.call) }

func (g giveUp) play(p *pair, st step) error {
	n := g.call
	if n == 0 && len(p.waits) > 0 {
		n = p.waits[st.stream%len(p.waits)]
	}
	i := slices.Index(p.waits, n)
	if i < 0 {
		return nil
	}
	p.catchUp(st.member)
	alarms := p.theirs.do(step{user: st.user, member: st.member, req: &pb.AlarmRequest{Alarm: pb.AlarmType_CORRUPT}})
	if alarms.err != nil || len(alarms.messages[0].(*pb.AlarmResponse).Alarms) > 0 {
		return nil // with this alarm, keys cannot be deleted, so the call would stay in the queue
	}
	p.waits = slices.Delete(p.waits, i, i+1)
	left := make(chan error, 2)
	p.both(func(s *side) {
		w := s.waits[n]
		w.cancel()
		<-w.done
		prefix, key := place(w.st.req)
		if s == p.ours && s.version(w.st.member, key) > 1 { // a Proclaim counts as a takeover, so the key stays
			s.do(step{member: w.st.member, req: &pb.DeleteRangeRequest{Key: key}})
		}
		left <- s.until(fmt.Sprintf("%v to leave the queue", w.st), func() bool {
			_, own := s.queue(w.st.member, prefix, key)
			return own == 0 || own != w.rev
		})
	})
	for range 2 {
		if err := <-left; err != nil {
			return fmt.Errorf("step %d: %w", p.played, err)
		}
	}
	p.forget(n)
	clear(p.caughtUp)
	return p.request(step{user: st.user, member: st.member, req: &pb.RangeRequest{Key: []byte("k01")}})
}

// giveUpAll cancels all waiting calls.
func (p *pair) giveUpAll() error {
	for len(p.waits) > 0 {
		last := p.waits[len(p.waits)-1]
		if err := (giveUp{call: last}).play(p, step{}); err != nil {
			return err
		}
		if slices.Contains(p.waits, last) {
			return fmt.Errorf("call %d cannot be cancelled", last)
		}
		if err := p.resolve(); err != nil {
			return err
		}
	}
	return nil
}

// until waits for a condition on this cluster. goal completes the phrase "waiting for".
func (s *side) until(goal string, condition func() bool) error {
	for end := time.Now().Add(patience); !condition(); {
		if time.Now().After(end) {
			return fmt.Errorf("%s: timed out after %v waiting for %s", s.name, patience, goal)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// queued returns a request about locks or elections. It uses few names and leases, and the generator sends several such
// requests in a row, so that callers have to wait for each other.
func (g *generator) queued() step {
	if g.burst == 0 {
		g.burst = g.IntN(16)
	} else {
		g.burst--
	}
	st := step{}
	grantable := 1000 + g.Int64N(3)
	lease := grantable
	if g.oneIn(20) {
		lease = missingLease
	}
	lock, office := fmt.Appendf(nil, "lock%d", g.IntN(2)), fmt.Appendf(nil, "office%d", g.IntN(2))
	leader := &v3electionpb.LeaderKey{Name: office, Key: fmt.Appendf(nil, "%s/%x", office, lease), Rev: currentRev, Lease: lease}
	if g.oneIn(8) {
		leader.Rev = g.revision()
	}
	if g.oneIn(20) {
		leader = nil
	}
	g.calls++
	switch n := g.IntN(24) - 4; {
	case n < 0:
		st.req = &pb.LeaseGrantRequest{ID: grantable, TTL: 3600}
	case n < 5:
		st.req, st.call = &v3lockpb.LockRequest{Name: lock, Lease: lease}, g.calls
	case n < 8:
		st.req = &v3lockpb.UnlockRequest{Key: fmt.Appendf(nil, "%s/%x", lock, lease)}
	case n < 12:
		st.req, st.call = &v3electionpb.CampaignRequest{Name: office, Lease: lease, Value: g.value()}, g.calls
	case n < 14:
		st.req = &v3electionpb.ProclaimRequest{Leader: leader, Value: g.value()}
	case n < 16:
		st.req = &v3electionpb.LeaderRequest{Name: office}
	case n < 18:
		st.req = &v3electionpb.ResignRequest{Leader: leader}
	case n < 19:
		return step{act: observeLeader{office}}
	default:
		return step{act: giveUp{}, stream: g.IntN(10)}
	}
	return st
}

// currentRev stands for the create revision of the key, which is known only when the step is executed.
const currentRev = -1

// withRevision replaces currentRev in a step by the create revision of the key.
func (p *pair) withRevision(st step) step {
	var leader *v3electionpb.LeaderKey
	req := st.req
	if req == nil {
		return st
	}
	switch r := req.(type) {
	case *v3electionpb.ProclaimRequest:
		leader = r.Leader
	case *v3electionpb.ResignRequest:
		leader = r.Leader
	}
	if leader.GetRev() != currentRev {
		return st
	}
	_, own := p.theirs.queue(st.member, append(slices.Clip(leader.Name), '/'), leader.Key)
	leader = proto.Clone(leader).(*v3electionpb.LeaderKey)
	leader.Rev = own
	switch r := proto.Clone(req).(type) {
	case *v3electionpb.ProclaimRequest:
		r.Leader = leader
		st.req = r
	case *v3electionpb.ResignRequest:
		r.Leader = leader
		st.req = r
	}
	return st
}

// observeLeader reads the current leader from an Observe stream, if there is a leader.
type observeLeader struct{ name []byte }

func (o observeLeader) kind() string   { return "Observe" }
func (o observeLeader) String() string { return string(o.name) }

func (o observeLeader) play(p *pair, st step) error {
	req := &v3electionpb.LeaderRequest{Name: o.name}
	if err := p.request(step{user: st.user, member: st.member, req: req}); err != nil || p.last.err != nil {
		return err
	}
	var got, want answer
	p.both(func(s *side) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		var a answer
		stream, err := openStream(ctx, s.conns[st.member], observe, req)
		if err == nil {
			resp := &v3electionpb.LeaderResponse{}
			if err = stream.RecvMsg(resp); err == nil {
				s.mask(resp)
				a.messages = []proto.Message{resp}
			}
		}
		a.err = err
		if s == p.ours {
			got = a
		} else {
			want = a
		}
	})
	return p.compare(step{user: st.user, member: st.member, req: req, method: observe}, got, want)
}
