package compat

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// expiry grants a lease with the shortest TTL, attaches keys and perhaps a lock to it, and waits until the lease has
// expired.
type expiry struct {
	lease int64
	keys  [][]byte
	lock  int // number of the call that acquires a lock; 0 for none
	alive int // number of keep-alives
}

func (e expiry) kind() string { return "lease that expires" }
func (e expiry) String() string {
	return fmt.Sprintf("%d with %q, lock %d, kept alive %d times", e.lease, e.keys, e.lock, e.alive)
}

func (e expiry) play(p *pair, st step) error {
	ask := func(req proto.Message) error { return p.request(step{user: st.user, member: st.member, req: req}) }
	if err := ask(&pb.LeaseGrantRequest{ID: e.lease, TTL: 1}); err != nil || p.last.err != nil {
		return err
	}
	for _, key := range e.keys {
		if err := ask(&pb.PutRequest{Key: key, Value: []byte("short"), Lease: e.lease}); err != nil {
			return err
		}
	}
	if e.lock > 0 {
		call := step{user: st.user, member: st.member, call: e.lock}
		call.req = &v3lockpb.LockRequest{Name: []byte("lock0"), Lease: e.lease}
		if err := p.begin(call); err != nil {
			return err
		}
	}
	for range e.alive {
		if err := ask(&pb.LeaseKeepAliveRequest{ID: e.lease}); err != nil {
			return err
		}
	}
	if err := ask(&pb.LeaseTimeToLiveRequest{ID: e.lease, Keys: true}); err != nil {
		return err
	}
	gone := func(s *side) error {
		return s.until(fmt.Sprintf("lease %d to expire", e.lease), func() bool {
			a := s.do(step{user: st.user, member: st.member, req: &pb.LeaseLeasesRequest{}})
			return a.err == nil && !slices.ContainsFunc(a.messages[0].(*pb.LeaseLeasesResponse).Leases,
				func(l *pb.LeaseStatus) bool { return l.ID == e.lease })
		})
	}
	if err := p.bothDo(gone); err != nil {
		return err
	}
	clear(p.caughtUp)
	p.caughtUp[st.member] = true
	if err := ask(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}); err != nil {
		return err
	}
	return p.resolve()
}

// bothDo runs f for both clusters at the same time, and returns the first error.
func (p *pair) bothDo(f func(s *side) error) error {
	errs := make(chan error, 2)
	p.both(func(s *side) { errs <- f(s) })
	for range 2 {
		if err := <-errs; err != nil {
			return fmt.Errorf("step %d: %w", p.played, err)
		}
	}
	return nil
}

func (g *generator) expiry() step {
	e := expiry{lease: 2000 + int64(g.IntN(3)), alive: g.IntN(3)}
	for range g.IntN(4) {
		if key := g.key(); len(key) > 1 {
			e.keys = append(e.keys, key)
		}
	}
	if g.oneIn(2) {
		g.calls++
		e.lock = g.calls
	}
	return step{act: e}
}

// moveLeader makes the same member the leader of both clusters, and then sends a MoveLeader request to a member that is
// not the leader.
type moveLeader struct{ to int }

func (m moveLeader) kind() string   { return "leader moved" }
func (m moveLeader) String() string { return fmt.Sprint("to member ", m.to+1) }

func (m moveLeader) play(p *pair, st step) error {
	target := uint64(m.to + 1)
	move := &pb.MoveLeaderRequest{TargetID: target}
	err := p.bothDo(func(s *side) error {
		err := s.until("the leader to move", func() bool {
			leader := s.leader(st.member)
			if leader == 0 || leader == target {
				return leader == target
			}
			// This request can fail on a busy machine, because raft drops a transfer that takes longer than an election
			// timeout.
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			s.ask(ctx, step{user: st.user, member: int(leader) - 1, req: move})
			return false
		})
		if err != nil {
			return err
		}
		return s.until("all members to follow the leader", func() bool {
			for i := range s.members {
				if s.leader(i) != target || s.do(step{user: st.user, member: i, req: &pb.RangeRequest{Key: []byte("k")}}).err != nil {
					return false
				}
			}
			return true
		})
	})
	if err != nil {
		return err
	}
	clear(p.caughtUp)
	return p.request(step{user: st.user, member: (m.to + 1) % len(p.ours.members), req: move})
}

// downgrade enables a downgrade of the cluster and cancels it. Each member applies these changes at a different time,
// so only the final status of the members is compared.
type downgrade struct{ target string }

func (d downgrade) kind() string   { return "downgrade enabled and canceled" }
func (d downgrade) String() string { return "to " + d.target }

func (d downgrade) play(p *pair, st step) error {
	for _, action := range []pb.DowngradeRequest_DowngradeAction{
		pb.DowngradeRequest_VALIDATE, pb.DowngradeRequest_ENABLE, pb.DowngradeRequest_ENABLE, pb.DowngradeRequest_CANCEL,
	} {
		req := &pb.DowngradeRequest{Action: action, Version: d.target}
		if err := p.request(step{user: st.user, member: st.member, req: req}); err != nil {
			return err
		}
		clear(p.caughtUp)
		if err := p.sameStatus(st.user, action == pb.DowngradeRequest_ENABLE && p.last.err == nil); err != nil {
			return err
		}
	}
	return nil
}

// sameStatus waits until the members of both clusters report the same status. If downgrading is true, they must also
// report that a downgrade is enabled.
func (p *pair) sameStatus(user string, downgrading bool) error {
	for i := range p.ours.members {
		ask := step{user: user, member: i, req: &pb.StatusRequest{}}
		var got, want answer
		err := p.theirs.until("the members to report the same status", func() bool {
			got, want = p.ours.do(ask), p.theirs.do(ask)
			return got.equal(want) && want.err == nil &&
				(!downgrading || want.messages[0].(*pb.StatusResponse).DowngradeInfo.GetEnabled())
		})
		if err != nil {
			return p.compare(ask, got, want)
		}
	}
	return nil
}

// fillUp exceeds the quota with one large put, checks which requests are still allowed, and disarms the alarm. With
// many small puts, one cluster might accept more of them than the other.
type fillUp struct{}

const (
	quotaBytes   = 8 << 20
	largestBytes = 12 << 20 // limit for one request
	fillBytes    = 9 << 20
)

func (fillUp) kind() string   { return "quota exceeded" }
func (fillUp) String() string { return "" }

func (fillUp) play(p *pair, st step) error {
	ask := func(req proto.Message) error { return p.request(step{user: st.user, member: st.member, req: req}) }
	if err := p.lowerAlarms(st); err != nil {
		return err
	}
	if err := ask(&pb.PutRequest{Key: []byte("fill"), Value: make([]byte, fillBytes)}); err != nil {
		return err
	}
	if p.last.err == nil {
		return fmt.Errorf("step %d: a put that exceeds the quota succeeded", p.played)
	}
	err := p.bothDo(func(s *side) error {
		return s.until("every member to apply the alarm", func() bool {
			for i := range s.members {
				a := s.do(step{member: i, req: &pb.AlarmRequest{}})
				if a.err != nil || len(a.messages[0].(*pb.AlarmResponse).Alarms) == 0 {
					return false
				}
			}
			return true
		})
	})
	if err != nil {
		return err
	}
	clear(p.caughtUp)
	small := &pb.PutRequest{Key: []byte("k01"), Value: []byte("v")}
	for _, req := range []proto.Message{
		&pb.AlarmRequest{}, small, &pb.LeaseGrantRequest{ID: 3000, TTL: 3600}, &pb.RangeRequest{Key: []byte("k01")},
		&pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: small}}}}, &pb.StatusRequest{},
		&pb.DeleteRangeRequest{Key: []byte("k02"), RangeEnd: []byte("k04")},
	} {
		if err := ask(req); err != nil {
			return err
		}
	}
	if err := p.lowerAlarms(st); err != nil {
		return err
	}
	return ask(small)
}

func (p *pair) lowerAlarms(st step) error {
	for member := range p.ours.members {
		for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
			req := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: uint64(member + 1), Alarm: alarm}
			if err := p.request(step{user: st.user, member: st.member, req: req}); err != nil {
				return err
			}
		}
	}
	return nil
}
