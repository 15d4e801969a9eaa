package engine

import (
	"context"
	"fmt"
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
	case *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest:
		return access{write: true}, true
	case *pb.TxnRequest:
		for _, c := range r.Compare {
			a.keys = append(a.keys, string(c.Key))
		}
		for _, op := range slices.Concat(r.Success, r.Failure) {
			part, _ := accessOf(operation(op))
			a.keys, a.write = append(a.keys, part.keys...), a.write || part.write
		}
		return a, true
	case *pb.PutRequest:
		key = r.Key
	case *pb.DeleteRangeRequest:
		key = r.Key
	case *v3lockpb.LockRequest:
		key = r.Name
	case *v3lockpb.UnlockRequest:
		key = r.Key
	case *v3electionpb.CampaignRequest:
		key = r.Name
	case *v3electionpb.ProclaimRequest:
		key = r.GetLeader().GetKey()
	case *v3electionpb.ResignRequest:
		key = r.GetLeader().GetKey()
	default:
		return a, false
	}
	return access{keys: []string{string(key)}, write: true}, true
}

// strikes reports whether the rule causes a fault for an access, and counts that fault.
func (r *rule) strikes(a access) bool {
	switch {
	case r.left == 0,
		r.from != nil && r.from != a.from,
		r.Member != 0 && nameOf(r.Member) != a.member,
		r.Prefix != "" && !slices.ContainsFunc(a.keys, func(key string) bool { return strings.HasPrefix(key, r.Prefix) }),
		a.write && r.Only == "reads",
		!a.write && (r.Only == "writes" || r.What == verbs.LostAnswer),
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
	healed <-chan struct{}
}

// next returns the fault of the first rule that strikes a request, or a watcher if watcher is set.
func (i *injector) next(a access, watcher bool) fault {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range i.rules {
		if (r.What == verbs.Compacted) == watcher && r.strikes(a) {
			return fault{r.What, r.By, i.healed}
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
	case f.kind == verbs.Late:
		delay := f.by
		// At the deadline, gRPC would cancel the call. etcd's client, whose own clock has hardly moved, would then repeat even a write.
		deadline, limited := ctx.Deadline()
		if limited && time.Until(deadline) <= delay {
			delay, response, err = time.Until(deadline)-time.Millisecond, nil, raftnode.ErrTimeout
		}
		defer open.begin(callTime)() // the call may have no time left, or less than the delay
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		case <-f.healed:
		}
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
