package clientpath

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// standIn keeps the leases of clients alive while virtual time jumps. It only continues what it has seen a client do:
// it repeats the client's last renewal, as the same user and at the same member, for as long as that succeeds.
//
// What a client does after a failure depends on its library, so the stand-in does not imitate it. It slows the clock
// down to real time instead, and the client acts by itself (breaks.go). While the clock follows real time, the stand-in
// renews nothing. renewals.go tells it what the clients do.
type standIn struct {
	Config
	leases *Leases
	ctx    context.Context
	close  context.CancelFunc
	mu     struct {
		sync.Mutex
		byID map[int64]*keptLease
		// slowed is signalled at each break, for the running command. It is nil between commands.
		slowed chan struct{}
		// reactedBy is the real time by which all clients have had the time to react to notifyLocked.
		reactedBy time.Duration
	}
}

// atOnce is how much longer than the previous renewal of its lease a renewal may take, in virtual time.
const atOnce = 100 * time.Millisecond

// keptLease is a lease that a client keeps alive. standIn.mu guards it.
type keptLease struct {
	id   int64
	ttl  time.Duration
	stop context.CancelFunc
	wake chan struct{} // makes the goroutine of the lease look at it

	// These fields describe the last renewal that the client has completed by itself.
	from    *Client
	route   route
	stream  *call         // nil once it has ended
	real    time.Duration // the real time of the answer
	virtual time.Time     // its virtual time

	// asking is the call in which the client waits for an answer, or nil. waiting is the time at which it began to
	// wait. asked is the time of its last attempt, or zero once that has had an answer.
	asking         *call
	waiting, asked time.Time

	// confirmed and took describe the last successful renewal, of the client or of the stand-in.
	confirmed time.Time
	took      time.Duration
	// owed is set if the next renewal must not wait until it is due.
	owed bool
	// broken is set from a break until the client has renewed the lease by itself.
	broken *leaseBreak
	// gone is set if the members are known to have dropped the lease.
	gone bool
	// unaware is set while time jumps although the client is cut off. If the lease ends meanwhile, it stays set until
	// the client has been notified.
	unaware bool
}

// route is the way that a renewal takes.
type route struct {
	port *Port
	user string
}

func newStandIn(c Config, leases *Leases) *standIn {
	s := &standIn{Config: c, leases: leases}
	s.ctx, s.close = context.WithCancel(context.Background())
	s.mu.byID = map[int64]*keptLease{}
	return s
}

func (s *standIn) addLocked(id int64, ttl time.Duration) *keptLease {
	keeping, stop := context.WithCancel(s.ctx)
	k := &keptLease{id: id, ttl: ttl, stop: stop, wake: make(chan struct{}, 1)}
	s.mu.byID[id] = k
	go s.keep(keeping, k)
	return k
}

func (s *standIn) dropLocked(k *keptLease) {
	s.resumeLocked(k, "the lease is no longer needed")
	k.stop()
	delete(s.mu.byID, k.id)
}

// forget ends the renewal of all leases.
func (s *standIn) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		s.dropLocked(k)
	}
}

// shutDown ends the renewal of all leases, including those that clients renew later.
func (s *standIn) shutDown() {
	s.close()
	s.forget()
}

// review makes the stand-in look at all leases, after the test has taken a client away or has let it return.
func (s *standIn) review() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		routine.Signal(k.wake)
	}
}

// renewAllLocked starts a renewal of each lease. It is called at both ends of a jump. At the beginning, the renewal
// finds a fault that would end before the next one is due. At the end, the client believes in almost a whole TTL.
func (s *standIn) renewAllLocked() {
	for _, k := range s.mu.byID {
		k.owed = true
		routine.Signal(k.wake)
	}
}

// renewAll starts a renewal of each lease, unless the clock follows real time. It waits for the results for at most the
// given virtual time.
func (s *standIn) renewAll(limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Bubble.Jumping() {
		s.renewAllLocked()
	}
	// Virtual time passes only when all goroutines are blocked, so a healthy cluster answers within a nanosecond.
	end := time.Now().Add(limit)
	for pause := time.Nanosecond; s.owesLocked() && !time.Now().After(end); pause = time.Millisecond {
		s.mu.Unlock()
		time.Sleep(pause)
		s.mu.Lock()
	}
}

func (s *standIn) owesLocked() bool {
	for _, k := range s.mu.byID {
		if k.owed && k.broken == nil {
			return true
		}
	}
	return false
}

// keep attends to a lease until ctx ends.
func (s *standIn) keep(ctx context.Context, k *keptLease) {
	var stream ownStream
	defer stream.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-k.wake:
		case <-ctx.Done():
			return
		}
		timer.Reset(s.attend(ctx, k, &stream))
	}
}

// attend takes the next step for a lease, and returns the time until the following one.
func (s *standIn) attend(ctx context.Context, k *keptLease, stream *ownStream) (pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { k.owed = false }()
	interval := k.ttl / 3
	switch age := time.Since(k.confirmed); {
	case ctx.Err() != nil:
	case k.from.crashed.Load() || s.leases.fateOf(k.id) == crashed:
		s.dropLocked(k)
	case k.unaware && k.from.isolated.Load():
	case k.unaware:
		s.notifyLocked(ctx, k)
	case k.broken != nil:
		return s.awaitClientLocked(ctx, k, stream)
	case !k.owed && age < interval:
		return interval - age
	case !k.owed && !s.Bubble.Jumping():
		return atOnce // the client has the time to renew the lease
	default:
		s.repeatLocked(ctx, k, stream)
	}
	return interval
}

// repeatLocked repeats the last renewal of a client. It releases the lock while it waits for the answer.
func (s *standIn) repeatLocked(ctx context.Context, k *keptLease, stream *ownStream) {
	via, begin, own := k.route, time.Now(), k.real
	patience := min(k.took+atOnce, k.ttl/3)
	if !s.Bubble.CanBrake() {
		patience = k.ttl // the client would get no time to act, so a late answer is the only hope
	}
	s.mu.Unlock()
	err := stream.renew(ctx, via, k.id, patience)
	s.mu.Lock()
	switch {
	case ctx.Err() != nil:
	case err == nil:
		k.confirmed = time.Now()
		k.took = time.Since(begin)
		if time.Since(k.virtual) >= k.ttl/3 { // earlier renewals only look for a fault
			s.Test.Changes.Renewed(k.id, k.from.name)
		}
	case k.real == own: // otherwise, the client has found a way in the meantime
		k.gone = k.gone || errors.Is(err, errGone)
		s.breakLocked(k, fmt.Sprint(via.port.name, " ", err))
	}
}

// These errors complete a sentence that begins with the name of a member.
var (
	errStopped = errors.New("is stopped")
	errLate    = errors.New("does not answer a renewal at once")
	errRefused = errors.New("has refused a renewal")
	errGone    = errors.New("does not know the lease")
)

// ownStream is the stand-in's stream of renewals for one lease. A stream for each renewal would slow down virtual time.
type ownStream struct {
	etcdpb.Lease_LeaseKeepAliveClient // nil while the stream is closed
	route                             route
	cancel                            context.CancelFunc
}

func (o *ownStream) close() {
	if o.cancel != nil {
		o.cancel()
	}
	*o = ownStream{}
}

// renew sends one renewal. After an error, no renewal is left on its way to the member.
func (o *ownStream) renew(ctx context.Context, via route, id int64, patience time.Duration) error {
	client := via.port.client()
	if client == nil {
		return errStopped
	}
	reused := o.route == via
	if !reused {
		o.close()
		ctx, o.cancel = context.WithCancel(metadata.AppendToOutgoingContext(ctx, userKey, via.user))
		o.route = via
	}
	timeout := time.AfterFunc(patience, o.cancel)
	var err error
	if !reused {
		o.Lease_LeaseKeepAliveClient, err = etcdpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
	}
	var response *etcdpb.LeaseKeepAliveResponse
	if err == nil {
		_ = o.Send(&etcdpb.LeaseKeepAliveRequest{ID: id}) // Recv returns the error
		response, err = o.Recv()
	}
	switch inTime := timeout.Stop(); {
	case !inTime:
		o.close()
		return errLate
	case err != nil && reused: // the member may have restarted since the last renewal
		o.close()
		return o.renew(ctx, via, id, patience)
	case err != nil:
		o.close()
		return errRefused
	case response.TTL <= 0:
		return errGone
	}
	return nil
}
