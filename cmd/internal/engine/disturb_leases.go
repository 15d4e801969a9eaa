package engine

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// expire ends leases as if their owners had been disconnected for a whole TTL, and gives the owners time to recover.
//
// Clients run in real time, so waiting for the TTL would exceed the timeouts of most tests. expire produces the result
// at once: the lease and its keys are gone, and the owner gets the answer that it would get after such an outage.
func (o observer) expire(delay delayFunc) {
	var leases map[int64]bool
	var registrations int
	delay(slowRenewal, func() (complete bool) {
		leases, registrations, complete = o.leasesToExpire()
		return complete && len(leases) > 0
	})
	lasting, cancel := context.WithTimeout(context.Background(), o.patience)
	defer cancel()
	before, expired := len(o.traffic.Test())-1, false
	for id := range leases {
		stream := o.ledger.cutOff(id)
		revoked, err := o.client().Revoke(lasting, clientv3.LeaseID(id))
		if err != nil {
			continue
		}
		expired = true
		o.revoked(id)
		if stream != nil {
			h := revoked.Header
			header := &pb.ResponseHeader{ClusterId: h.ClusterId, MemberId: h.MemberId, Revision: h.Revision}
			_ = stream.SendMsg(&pb.LeaseKeepAliveResponse{Header: header, ID: id}) // it may have ended
		}
	}
	if !expired {
		o.spare(faults.Expired)
		return
	}
	since := func() diagnosis.Test {
		facts := o.traffic.Test()
		return facts[min(before, len(facts)):] // a reset may have intervened
	}
	recovered := func() bool { return len(since().Leased()) >= registrations }
	// An owner without an open stream is notified only at its next renewal.
	delay(diagnosis.RecoveryTime, func() bool { return recovered() || since().Has(diagnosis.Refused) })
	delay(diagnosis.RecoveryTime, recovered)
	delay(quietTime, never)
}

// leasesToExpire returns the leases of registrations that their clients renew, and the number of their keys. If there
// are none, it returns those of locks. complete is false if a lease with keys has not been renewed yet.
func (c *Cluster) leasesToExpire() (leases map[int64]bool, registrations int, complete bool) {
	leases, locks, complete := map[int64]bool{}, map[int64]bool{}, true
	for _, put := range c.traffic.Test().Leased() {
		switch {
		case put.Client == faults.SparedClient:
		case !c.ledger.wasRenewed(put.Lease):
			complete = false
		case put.Conditional:
			locks[put.Lease] = true
		default:
			leases[put.Lease] = true
			registrations++
		}
	}
	if registrations == 0 {
		leases = locks
	}
	return leases, registrations, complete
}

// renewalStream is a stream of renewals. It loses those of the leases that the command "crash" has abandoned, and
// lets expire add a response.
type renewalStream struct {
	grpc.ServerStream
	cluster *Cluster
	call    *call
	// turn is used as a mutex, because virtual time stands still while a goroutine waits for a sync.Mutex.
	turn  chan struct{}
	ended bool
}

func (s *renewalStream) RecvMsg(message any) error {
	for {
		err := s.ServerStream.RecvMsg(message)
		request, ok := message.(*pb.LeaseKeepAliveRequest)
		if err != nil || !ok || !s.cluster.leases.isAbandoned(request.ID) {
			return err
		}
		s.call.answered() // a frozen clock must not run for this renewal
	}
}

func (s *renewalStream) SendMsg(message any) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.ended {
		return context.Canceled
	}
	if r, ok := message.(*pb.LeaseKeepAliveResponse); ok && r.TTL > 0 {
		s.cluster.ledger.answeredOn(r.ID, s)
	} else if ok {
		s.cluster.traffic.Add(diagnosis.Fact{Kind: diagnosis.Refused, Request: diagnosis.Request{Lease: r.ID}})
	}
	return s.ServerStream.SendMsg(message)
}

// end must be called before the handler of the stream returns.
func (s *renewalStream) end() {
	s.turn <- struct{}{}
	s.ended = true
	<-s.turn
}
