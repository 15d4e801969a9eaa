package clientpath

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
)

// The functions in this file execute a client's defragmentation under the command "fail blocked".

const (
	// headStart is the real time by which a frozen clock stays behind, so that the client reaches its deadline first.
	headStart = 100 * time.Millisecond
	// blockPollInterval is the interval at which a block is checked. It ends early if its member does.
	blockPollInterval = 10 * time.Millisecond
)

// errOvertaken ends a call whose deadline has passed only in virtual time. With the usual code, DeadlineExceeded,
// etcd's client would silently repeat the call.
var errOvertaken = status.Error(codes.Unknown, context.DeadlineExceeded.Error())

// beginBlock calls defragment, and leaves the member blocked for the given time, even if the client gives up. A frozen
// clock follows real time meanwhile, because a jump would leave the client no time to act during the block.
func (o Observer) beginBlock(
	ctx context.Context, length time.Duration, defragment func(context.Context) (any, error),
) (response any, err error) {
	if err := o.port.awaitUnblocked(ctx); err != nil {
		return nil, err
	}
	if !o.path.Bubble.RealTime() {
		o.path.prolonged.Add(1) // before another call can wait for the member, and make the clock jump
		defer func() { go o.followBlock(ctx, length) }()
	}
	passed, _ := metadata.FromIncomingContext(ctx)
	passed = metadata.Join(metadata.Pairs(config.DefragTimeKey, length.String()), passed)
	until, err := o.port.attached().BlockBy(ctx, length, func() (err error) {
		response, err = defragment(metadata.NewIncomingContext(context.WithoutCancel(ctx), passed))
		return err
	})
	if err == nil && !o.path.LikeEtcd { // a process has ignored the length
		o.path.Faults.Block(o.port.name, until)
	}
	return response, err
}

// followBlock lets a frozen clock follow real time until the block ends. ctx is that of the call, and may end earlier.
func (o Observer) followBlock(ctx context.Context, length time.Duration) {
	defer o.path.prolonged.Add(-1)
	o.path.Bubble.SleepReal(ctx, headStart)
	defer o.path.Bubble.Walk(length + blockPollInterval)()
	_ = o.port.awaitUnblocked(context.WithoutCancel(ctx)) // fails only if its context ends
}

// awaitBlock delays the answer to a call of beginBlock until the block ends, or the call times out.
func (o Observer) awaitBlock(ctx context.Context, c *call) error {
	c.answered()
	if deadline, limited := ctx.Deadline(); limited {
		realDeadline := virtualtime.Real() + time.Until(deadline)
		early, cancel := context.WithDeadline(ctx, deadline.Add(-time.Millisecond))
		defer cancel()
		if o.port.awaitUnblocked(early) != nil && ctx.Err() == nil && virtualtime.Real() < realDeadline-headStart {
			return errOvertaken
		}
	}
	return o.port.awaitUnblocked(ctx)
}

// awaitUnblocked waits until no defragmentation blocks the member. All callers look at the same moments. Otherwise, a
// frozen clock could stop after followBlock has seen the end of a block, and before the others have.
func (p *Port) awaitUnblocked(ctx context.Context) (err error) {
	for err == nil && p.blocked() {
		err = routine.Sleep(ctx, time.Until(time.Now().Truncate(blockPollInterval).Add(blockPollInterval)))
	}
	return err
}
