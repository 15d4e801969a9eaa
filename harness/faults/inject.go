package faults

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// Client is a client that rules can name. Two clients with the same name may differ.
type Client interface{ Name() string }

// Config configures an Injector. engine.Settings documents the fields after Traffic.
type Config struct {
	Timeline  *history.Timeline
	Traffic   *diagnosis.Log
	Seed      uint64
	Schedule  Schedule
	Requested func(number int, write bool)
	Noted     func(number int, trait string)
}

// Injector decides which requests of clients suffer a fault. Only goroutines of the bubble may use it.
type Injector struct {
	Config
	Gate     Gate
	watchers atomic.Int64 // counts all watchers that there have been

	mu sync.Mutex
	// requests counts the requests of the test, and matches those that count for each moment of the schedule.
	requests int
	matches  map[Moment]int
	rules    []*rule
	// ordered also contains the rules that have been healed, until TakeUnused.
	ordered []*rule
	// healed is closed, and replaced, when all faults end.
	healed  chan struct{}
	watches map[*watchStream]bool
	blocked map[string]blockage // by the name of the member
}

// New returns an injector. Call BeginTest before the first request.
func New(c Config) *Injector {
	return &Injector{Config: c, watches: map[*watchStream]bool{}, blocked: map[string]blockage{}}
}

// BeginTest ends all faults, and starts the schedule again.
func (i *Injector) BeginTest() {
	i.Heal()
	i.TakeUnused()
	i.mu.Lock()
	defer i.mu.Unlock()
	i.requests, i.matches = 0, map[Moment]int{}
}

// TakeUnused describes the faults that were ordered since its last call, and that no request has suffered.
func (i *Injector) TakeUnused() (unused []string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range i.ordered {
		if !r.used {
			text := fmt.Sprintf("the test has ordered %q, but no request has suffered it", r.Command)
			if r.spared > 0 {
				text += fmt.Sprintf("; seed %d has spared all %d that matched, so raise the share, or send more",
					i.Seed, r.spared)
			}
			unused = append(unused, text)
		}
	}
	i.ordered = nil
	return unused
}

// For counts a request, and returns its fault. The test's own fault goes first.
func (i *Injector) For(a Access) Fault {
	number, scheduled := i.scheduled(a)
	own := i.next(a, false)
	if own.Kind != "" && scheduled.Kind != "" {
		i.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Spared, Fault: scheduled.Kind})
	}
	f := cmp.Or(own, scheduled, i.blocking(a, false))
	f.Number = number
	return f
}

// rule is a command "fail" that is in force.
type rule struct {
	verbs.Command
	from   Client // nil for all clients
	left   int    // the number of further faults; negative if there is no limit
	random *rand.Rand
	used   bool // a request has suffered the fault
	spared int  // counts the requests that have matched, but were not among the share
}

// strikes reports whether the rule causes a fault for an access, and counts that fault.
func (r *rule) strikes(a Access) bool {
	switch {
	case r.left == 0,
		r.from != nil && r.from != a.From,
		r.Member != 0 && fmt.Sprint("m", r.Member) != a.Member,
		r.Prefix != "" && !slices.ContainsFunc(a.keys, func(key string) bool { return strings.HasPrefix(key, r.Prefix) }),
		r.Only != "" && r.Only != a.Call && r.Only != map[bool]string{false: "reads", true: "writes"}[a.Write],
		!a.Write && r.What == verbs.LostAnswer && r.Only != "snapshot":
		return false
	}
	if r.Share != 0 && r.random.Float64() >= r.Share {
		r.spared++
		return false
	}
	r.left, r.used = r.left-1, true
	return true
}

// Fault is a fault of one request. Its zero value is no fault.
type Fault struct {
	Kind   string
	Number int  // of the request, or 0 if schedules ignore it
	Named  bool // a schedule has named the request by its content
	// Blocks is how long the request, a defragmentation, blocks its member.
	Blocks time.Duration
	by     time.Duration
	limit  time.Duration // the time after which a late request fails; 0 if only the client sets one
	healed <-chan struct{}
}

// next returns the fault of the first rule that strikes a request, or a watcher if watcher is set.
func (i *Injector) next(a Access, watcher bool) Fault {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range i.rules {
		if (r.What == verbs.Compacted) == watcher && r.strikes(a) {
			if r.What == verbs.Blocked {
				return Fault{Kind: Blocked, Blocks: r.By}
			}
			return Fault{Kind: r.What, by: r.By, healed: i.healed}
		}
	}
	return Fault{}
}

// Heal ends all rules, and lets the requests that hang fail.
func (i *Injector) Heal() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.healed != nil {
		close(i.healed)
	}
	i.rules, i.healed = nil, make(chan struct{})
	maps.DeleteFunc(i.blocked, func(_ string, b blockage) bool { return b.scheduled })
}

// Unblock ends the blockage of a member that has ended.
func (i *Injector) Unblock(member string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.blocked, member)
}

// blockage is a time in which a member does not answer, as during a defragmentation of etcd.
type blockage struct {
	until time.Time
	// scheduled is set if the test does not know of the blockage, and so does not let time pass. Events and the spared
	// client are not delayed.
	scheduled bool
}

// RequestTimeout is how long etcd waits for a write to be applied.
const RequestTimeout = 7 * time.Second

// Block delays the clients of a member until the given time.
func (i *Injector) Block(member string, until time.Time) { i.block(member, blockage{until: until}) }

func (i *Injector) block(member string, b blockage) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if b.until.After(i.blocked[member].until) {
		i.blocked[member] = b
	}
}

// blocking returns the fault that a request, or an event if event is set, suffers because its member is blocked.
func (i *Injector) blocking(a Access, event bool) Fault {
	i.mu.Lock()
	defer i.mu.Unlock()
	b := i.blocked[a.Member]
	left := time.Until(b.until)
	if left <= 0 || b.scheduled && (event || a.From.Name() == SparedClient) {
		return Fault{}
	}
	f := Fault{Kind: Blocked, by: left}
	if b.scheduled {
		f.healed = i.healed
	}
	if a.Write && a.Call != "defragment" {
		f.limit = RequestTimeout
	}
	return f
}

// wait blocks for the given time, or until the faults are healed.
func (f Fault) wait(ctx context.Context, delay time.Duration) {
	select {
	case <-time.After(delay):
	case <-ctx.Done():
	case <-f.healed:
	}
}

// Suffer executes a request of a call under the fault. It calls rest if the call needs no more virtual time.
func (f Fault) Suffer(ctx context.Context, rest func(), open *vclock.Calls, execute func() (any, error)) (any, error) {
	switch f.Kind {
	case verbs.Unavailable:
		return nil, raftnode.ErrNoLeader
	case verbs.TooManyRequests:
		return nil, raftnode.ErrTooManyRequests
	case verbs.Hang:
		rest() // a frozen clock must not run for this request
		select {
		case <-ctx.Done():
			return nil, grpcstatus.FromContextError(ctx.Err()).Err()
		case <-f.healed:
			return nil, raftnode.ErrTimeout
		}
	}
	response, err := execute()
	switch {
	case f.Kind == verbs.LostAnswer && err == nil:
		return nil, raftnode.ErrTimeout
	case f.Kind == verbs.Late, f.Kind == Blocked && f.Blocks == 0:
		delay := f.by
		if f.limit > 0 && delay > f.limit {
			delay, response, err = f.limit, nil, raftnode.ErrTimeout
		}
		// At the deadline, gRPC would cancel the call. etcd's client, whose own clock has hardly moved, would then
		// repeat even a write.
		deadline, limited := ctx.Deadline()
		if limited && time.Until(deadline) <= delay {
			delay, response, err = time.Until(deadline)-time.Millisecond, nil, raftnode.ErrTimeout
		}
		defer open.Begin(vclock.CallTime)() // the call may have no time left, or less than the delay
		f.wait(ctx, delay)
	}
	return response, err
}

// Order executes the command "fail", and returns its answer. from is nil if the fault is for all clients.
func (i *Injector) Order(command verbs.Command, from Client) (string, error) {
	r := &rule{Command: command, from: from, left: command.Count}
	if command.By >= vclock.CallTime {
		return "", verbs.Conflict("an answer must be less than %v late; use fail hang instead", vclock.CallTime)
	}
	what := "request"
	if command.What == verbs.Compacted {
		what = "watcher"
	}
	said := fmt.Sprintf("applies to the next %d matching %ss", r.left, what)
	switch {
	case command.Share != 0:
		said = fmt.Sprintf("applies to %g%% of the matching %ss, with seed %d", 100*command.Share, what, i.Seed)
		if r.left == 0 {
			r.left = -1
		}
	case r.left <= 1:
		r.left, said = 1, "applies to the next matching "+what
	}
	i.mu.Lock()
	r.random = rand.New(rand.NewPCG(i.Seed, uint64(len(i.rules)))) //nolint:gosec // the seed must repeat the faults
	i.rules, i.ordered = append(i.rules, r), append(i.ordered, r)
	i.mu.Unlock()
	if command.What == verbs.Compacted {
		i.cancelWatchers(func(a Access) bool { return i.next(a, true).Kind != "" })
	}
	return command.What + " " + said, nil
}
