package clientpath

import (
	"cmp"
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// mostWaitingRenewals limits the renewals of a stream that have arrived, and that the member has not read yet.
const mostWaitingRenewals = 1024

// renewalStream is a client's stream of renewals. It keeps those of a crashed client from the member.
//
// A member that cannot answer a renewal does not read the following ones. The stream reads them anyway, because they
// show the stand-in that the client is still trying.
type renewalStream struct {
	grpc.ServerStream
	o    Observer
	call *call
	// waiting has the renewals that the member has not read. It is closed after err has been set.
	waiting chan *pb.LeaseKeepAliveRequest
	err     error
	used    atomic.Bool // a renewal has arrived
	// turn is used as a mutex, because virtual time stands still while a goroutine waits for a sync.Mutex.
	turn   chan struct{}
	ended  bool
	header atomic.Pointer[pb.ResponseHeader] // of the last response
}

// newRenewalStream starts to read a stream, until its call ends.
func newRenewalStream(stream grpc.ServerStream, o Observer, c *call) *renewalStream {
	s := &renewalStream{
		ServerStream: stream,
		o:            o,
		call:         c,
		waiting:      make(chan *pb.LeaseKeepAliveRequest, mostWaitingRenewals),
		turn:         make(chan struct{}, 1),
	}
	c.renewals = s
	go s.reportLosses()
	go func() {
		s.err = s.readAhead()
		close(s.waiting)
	}()
	return s
}

func (s *renewalStream) readAhead() error {
	for {
		request := new(pb.LeaseKeepAliveRequest)
		if err := s.ServerStream.RecvMsg(request); err != nil {
			return err
		}
		s.used.Store(true)
		s.o.path.standIn.asked(s.call, request.ID)
		select {
		case s.waiting <- request:
		case <-s.Context().Done():
			return s.Context().Err()
		}
	}
}

func (s *renewalStream) RecvMsg(message any) error {
	for request := range s.waiting {
		s.o.path.Leases.renewed(request.ID, s.call.from)
		if s.o.path.Leases.fateOf(request.ID) == crashed {
			continue
		}
		s.o.received(s.Context(), s.call, request)
		proto.Merge(message.(proto.Message), request)
		return nil
	}
	return s.err
}

// refuse sends the response for a lease that has expired, unless the stream is nil or has ended.
func (s *renewalStream) refuse(id int64) {
	if s != nil {
		_ = s.SendMsg(&pb.LeaseKeepAliveResponse{Header: cmp.Or(s.header.Load(), &pb.ResponseHeader{}), ID: id})
	}
}

func (s *renewalStream) SendMsg(message any) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.ended {
		return context.Canceled
	}
	if r, ok := message.(*pb.LeaseKeepAliveResponse); ok {
		s.header.Store(r.Header)
		s.o.path.standIn.answered(s.Context(), s.call, r.ID, r.TTL)
		if r.TTL > 0 {
			s.o.path.Leases.update(r.ID, func(g *grant) { g.stream = s })
		} else {
			s.o.path.Test.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Refused, Request: diagnosis.Request{Lease: r.ID}})
		}
	}
	return s.ServerStream.SendMsg(message)
}

// end must be called before the handler of the stream returns.
func (s *renewalStream) end() {
	s.turn <- struct{}{}
	s.ended = true
	<-s.turn
}
