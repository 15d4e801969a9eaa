package scenes

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// queue is a member during a defragmentation, with the requests that it has received.
type queue struct {
	Name       string `json:"name"`
	SizeBytes  int64  `json:"size"`
	InUseBytes int64  `json:"-"`
	Parts      parts  `json:"parts"`
	// CopiedBytes is the size of the copy, and 0 while there is none.
	CopiedBytes int64    `json:"copied"`
	Requests    []waiter `json:"requests"`
}

type waiter struct {
	Text     string `json:"text"`
	WaitedMs int64  `json:"waited"`
	Answered bool   `json:"answered"`
}

const (
	// copyRate is the speed of a defragmentation between its rests, in bytes per second. In virtual time, a copy would otherwise take no time.
	copyRate = 8 << 20
	// queueTick is the virtual time between two looks at the requests.
	queueTick = 50 * time.Millisecond
)

// waitMeter sends requests to a member whose time is held, and observes how long they wait.
//
// The requests travel in real time. To know that they and their responses have arrived, waitMeter follows them with a roundTrip.
type waitMeter struct {
	*attempt
	queue
	conn   *grpc.ClientConn
	calls  []*call // one for each element of Requests
	copied atomic.Int64
}

type call struct {
	stream   grpc.ClientStream
	response any
	ended    atomic.Bool // the last frame of the response has arrived
}

// newWaitMeter continues the attempt on a new member.
func (t *attempt) newWaitMeter(name string, likeEtcd bool) *waitMeter {
	d := &waitMeter{attempt: t, queue: queue{Name: name, Requests: []waiter{}}}
	t.start(engine.Settings{LikeEtcd: likeEtcd, Copied: func(done, _ int64) {
		time.Sleep(time.Duration(done-d.copied.Load()) * time.Second / copyRate)
		d.copied.Store(done)
	}})
	d.conn = t.dial(grpc.WithStatsHandler(endings{}))
	t.shown.Queues = append(slices.Clone(t.shown.Queues), d.queue)
	return d
}

// measure reads the sizes of the file.
func (d *waitMeter) measure() {
	f, err := d.inspect().File(d.ctx, &inspectpb.FileRequest{})
	d.check(err)
	d.SizeBytes, d.InUseBytes, d.Parts = f.FileBytes, f.InUseBytes, partsOf(f)
}

// send sends a request without waiting for its response.
func (d *waitMeter) send(text, method string, request, response any) {
	c := &call{response: response}
	var err error
	c.stream, err = d.conn.NewStream(context.WithValue(d.ctx, endings{}, c), &grpc.StreamDesc{}, method)
	d.check(err)
	d.check(c.stream.SendMsg(request))
	d.calls, d.Requests = append(d.calls, c), append(d.Requests, waiter{Text: text})
	d.roundTrip(d.conn)
	d.do("advance 1ms")
	d.collect()
}

// collect notes the responses that the member has sent.
func (d *waitMeter) collect() {
	d.roundTrip(d.conn)
	for i, c := range d.calls {
		if !d.Requests[i].Answered && c.ended.Load() {
			d.check(c.stream.RecvMsg(c.response))
			d.Requests[i].Answered = true
		}
	}
}

// wait lets time pass until the copy has a certain size, or until all requests are answered.
func (d *waitMeter) wait(copiedBytes int64) {
	for passed := time.Duration(0); d.copied.Load() < copiedBytes && d.waiting() > 0; passed += queueTick {
		d.expect(passed < time.Minute, "%d requests still wait", d.waiting())
		d.do("advance " + queueTick.String())
		for i := range d.Requests {
			if !d.Requests[i].Answered {
				d.Requests[i].WaitedMs += queueTick.Milliseconds()
			}
		}
		d.collect()
	}
}

// waiting returns the number of requests without a response.
func (d *waitMeter) waiting() (n int) {
	for _, r := range d.Requests {
		if !r.Answered {
			n++
		}
	}
	return n
}

// show adds a frame with the state of this member, next to the last state of the previous one.
func (d *waitMeter) show() {
	q := d.queue
	if q.Requests = slices.Clone(q.Requests); d.waiting() > 0 {
		q.CopiedBytes = min(d.copied.Load(), q.InUseBytes)
	}
	d.shown.Queues = slices.Clone(d.shown.Queues)
	d.shown.Queues[len(d.shown.Queues)-1] = q
	d.addFrame()
}

// endings notes the end of each call whose context has the key endings{}. gRPC calls it in the order of the frames on the connection.
type endings struct{}

func (endings) HandleRPC(ctx context.Context, s stats.RPCStats) {
	if c, ok := ctx.Value(endings{}).(*call); ok {
		if _, ended := s.(*stats.InTrailer); ended {
			c.ended.Store(true)
		}
	}
}

func (endings) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (endings) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (endings) HandleConn(context.Context, stats.ConnStats)                       {}
