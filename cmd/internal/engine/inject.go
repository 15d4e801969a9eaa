package engine

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// injector decides which requests of clients suffer a fault. Only goroutines of the bubble may use it.
type injector struct {
	mu    sync.Mutex
	rules []*rule
	// healed is closed, and replaced, when all faults end.
	healed  chan struct{}
	watches map[*watchStream]bool
	blocked map[string]blockage // by the name of the member
}

// rule is a command "fail" that is in force.
type rule struct {
	verbs.Command
	from   *program // nil for all clients
	left   int      // the number of further faults; negative if there is no limit
	random *rand.Rand
}

// access describes a request or a watcher, for the rules.
type access struct {
	from   *program
	member string
	keys   []string
	write  bool
	// grows is set if NOSPACE refuses the request, deletes if it may delete keys, and waits if it may wait for other clients.
	grows, deletes, waits bool
	// call is the value of the argument "only" that names this call. It is empty except for maintenance.
	call string
}

// accessOf describes a request. It returns false for requests that never suffer a fault, such as those about members and users.
func accessOf(request any) (a access, ok bool) {
	var key []byte
	switch r := request.(type) {
	case *pb.RangeRequest:
		return access{keys: []string{string(r.Key)}}, true
	case *v3electionpb.LeaderRequest:
		return access{keys: []string{string(r.Name)}}, true
	case *pb.LeaseTimeToLiveRequest:
		return access{}, true
	case *pb.LeaseGrantRequest:
		return access{write: true, grows: true}, true
	case *pb.LeaseRevokeRequest:
		return access{write: true, deletes: true}, true
	case *pb.CompactionRequest:
		return access{write: true, call: "compact"}, true
	case *pb.DefragmentRequest:
		return access{write: true, call: "defragment"}, true
	case *pb.AlarmRequest:
		return access{write: r.Action != pb.AlarmRequest_GET, call: "alarm"}, true
	case *pb.SnapshotRequest:
		return access{call: "snapshot"}, true
	case *pb.TxnRequest:
		for _, c := range r.Compare {
			a.keys = append(a.keys, string(c.Key))
		}
		for _, op := range slices.Concat(r.Success, r.Failure) {
			part, _ := accessOf(operation(op))
			a.keys, a.write = append(a.keys, part.keys...), a.write || part.write
			a.grows, a.deletes = a.grows || part.grows, a.deletes || part.deletes
		}
		return a, true
	case *pb.PutRequest:
		key, a.grows = r.Key, true
	case *pb.DeleteRangeRequest:
		key, a.deletes = r.Key, true
	case *v3lockpb.LockRequest:
		key, a.grows, a.waits = r.Name, true, true
	case *v3lockpb.UnlockRequest:
		key, a.deletes = r.Key, true
	case *v3electionpb.CampaignRequest:
		key, a.grows, a.waits = r.Name, true, true
	case *v3electionpb.ProclaimRequest:
		key, a.grows = r.GetLeader().GetKey(), true
	case *v3electionpb.ResignRequest:
		key, a.deletes = r.GetLeader().GetKey(), true
	default:
		return a, false
	}
	a.keys, a.write = []string{string(key)}, true
	return a, true
}

// strikes reports whether the rule causes a fault for an access, and counts that fault.
func (r *rule) strikes(a access) bool {
	switch {
	case r.left == 0,
		r.from != nil && r.from != a.from,
		r.Member != 0 && nameOf(r.Member) != a.member,
		r.Prefix != "" && !slices.ContainsFunc(a.keys, func(key string) bool { return strings.HasPrefix(key, r.Prefix) }),
		r.Only != "" && r.Only != a.call && r.Only != map[bool]string{false: "reads", true: "writes"}[a.write],
		!a.write && r.What == verbs.LostAnswer && r.Only != "snapshot",
		r.Share != 0 && r.random.Float64() >= r.Share:
		return false
	}
	r.left--
	return true
}

// fault is a fault of one request. Its zero value is no fault.
type fault struct {
	kind   string
	by     time.Duration
	limit  time.Duration // the time after which a late request fails; 0 if only the client sets one
	healed <-chan struct{}
}

// next returns the fault of the first rule that strikes a request, or a watcher if watcher is set.
func (i *injector) next(a access, watcher bool) fault {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range i.rules {
		if (r.What == verbs.Compacted) == watcher && r.strikes(a) {
			return fault{kind: r.What, by: r.By, healed: i.healed}
		}
	}
	return fault{}
}

// heal ends all rules, and lets the requests that hang fail.
func (i *injector) heal() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.healed != nil {
		close(i.healed)
	}
	i.rules, i.healed = nil, make(chan struct{})
	maps.DeleteFunc(i.blocked, func(_ string, b blockage) bool { return b.scheduled })
}

// unblock ends all blockages, because their members have ended.
func (i *injector) unblock() {
	i.mu.Lock()
	defer i.mu.Unlock()
	clear(i.blocked)
}

// blockage is a time in which a member does not answer, as during a defragmentation of etcd.
type blockage struct {
	until time.Time
	// scheduled is set if the test does not know of the blockage, and so does not let time pass. Events and the spared client are not delayed.
	scheduled bool
}

// requestTimeout is how long etcd waits for a write to be applied.
const requestTimeout = 7 * time.Second

func (i *injector) block(member string, b blockage) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if b.until.After(i.blocked[member].until) {
		i.blocked[member] = b
	}
}

// blocking returns the fault that a request, or an event if event is set, suffers because its member is blocked.
func (i *injector) blocking(a access, event bool) fault {
	i.mu.Lock()
	defer i.mu.Unlock()
	b := i.blocked[a.member]
	left := time.Until(b.until)
	if left <= 0 || b.scheduled && (event || a.from.name == sparedClient) {
		return fault{}
	}
	f := fault{kind: Blocked, by: left}
	if b.scheduled {
		f.healed = i.healed
	}
	if a.write && a.call != "defragment" {
		f.limit = requestTimeout
	}
	return f
}

// wait blocks for the given time, or until the faults are healed.
func (f fault) wait(ctx context.Context, delay time.Duration) {
	select {
	case <-time.After(delay):
	case <-ctx.Done():
	case <-f.healed:
	}
}

// suffer executes a request of a call under the fault.
func (f fault) suffer(ctx context.Context, c *call, open *calls, execute func() (any, error)) (any, error) {
	switch f.kind {
	case verbs.Unavailable:
		return nil, raftnode.ErrNoLeader
	case verbs.TooManyRequests:
		return nil, raftnode.ErrTooManyRequests
	case verbs.Hang:
		c.answered() // a frozen clock must not run for this request
		select {
		case <-ctx.Done():
			return nil, grpcstatus.FromContextError(ctx.Err()).Err()
		case <-f.healed:
			return nil, raftnode.ErrTimeout
		}
	}
	response, err := execute()
	switch {
	case f.kind == verbs.LostAnswer && err == nil:
		return nil, raftnode.ErrTimeout
	case f.kind == verbs.Late, f.kind == Blocked:
		delay := f.by
		if f.limit > 0 && delay > f.limit {
			delay, response, err = f.limit, nil, raftnode.ErrTimeout
		}
		// At the deadline, gRPC would cancel the call. etcd's client, whose own clock has hardly moved, would then repeat even a write.
		deadline, limited := ctx.Deadline()
		if limited && time.Until(deadline) <= delay {
			delay, response, err = time.Until(deadline)-time.Millisecond, nil, raftnode.ErrTimeout
		}
		defer open.begin(callTime)() // the call may have no time left, or less than the delay
		f.wait(ctx, delay)
	}
	return response, err
}

func (c *Cluster) fail(_ context.Context, command verbs.Command) (string, error) {
	r := &rule{Command: command, left: command.Count}
	var err error
	if command.Member != 0 {
		_, err = c.member(command.Member)
	}
	if err == nil && command.Client != "" {
		r.from, err = c.programNamed(command.Client)
	}
	if err != nil {
		return "", err
	}
	if c.settings.Listen == nil && len(c.programs()) == 0 {
		return "", verbs.Conflict("clients reach these processes directly, so they cannot suffer faults; get endpoints with the command client")
	}
	if command.By >= callTime {
		return "", verbs.Conflict("an answer must be less than %v late; use fail hang instead", callTime)
	}
	what := "request"
	if command.What == verbs.Compacted {
		what = "watcher"
	}
	said := fmt.Sprintf("applies to the next %d matching %ss", r.left, what)
	switch {
	case command.Share != 0:
		said = fmt.Sprintf("applies to %g%% of the matching %ss, with seed %d", 100*command.Share, what, c.settings.Seed)
		if r.left == 0 {
			r.left = -1
		}
	case r.left <= 1:
		r.left, said = 1, "applies to the next matching "+what
	}
	c.injector.mu.Lock()
	r.random = rand.New(rand.NewPCG(c.settings.Seed, uint64(len(c.injector.rules)))) //nolint:gosec // the seed must repeat the faults
	c.injector.rules = append(c.injector.rules, r)
	c.injector.mu.Unlock()
	if command.What == verbs.Compacted {
		c.injector.cancelWatchers(func(a access) bool { return c.injector.next(a, true).kind != "" })
	}
	return command.What + " " + said, nil
}
