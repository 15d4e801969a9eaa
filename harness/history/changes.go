package history

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Changes follows the successful requests of clients. From them, it knows the keys of each lease, and notices when a
// key changes that the test expects to stay. A watch would be simpler, but it would stall when its member is cut off,
// and tests that count watchers would see it.
type Changes struct {
	Timeline *Timeline
	mu       struct {
		sync.Mutex
		leaseOf  map[string]int64          // the keys that have a lease
		keysOf   map[int64]map[string]bool // the inverse of leaseOf
		expected map[string]expectation
		diverged []divergence
		// renewedFor has the leases that the cluster has renewed, with the names of their clients.
		renewedFor map[int64]string
		// listeners maps the channels of the method Deletions to their prefixes.
		listeners map[chan struct{}]string
	}
}

// expectation describes a key that the test expects to stay.
type expectation struct {
	named  string // the key or the lock that the test has named
	value  []byte
	holder string // the name of the client that has the lease of the key, or ""
}

// divergence is an expectation that was not met.
type divergence struct {
	text string
	// cleanup is set if the holder itself has given up the key, and no command has followed.
	cleanup bool
}

// TestContinues records that the changes so far do not belong to the cleanup of the test.
func (c *Changes) TestContinues() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.mu.diverged {
		c.mu.diverged[i].cleanup = false
	}
}

// Clear forgets everything. It must be called before the first use.
func (c *Changes) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.leaseOf, c.mu.keysOf = map[string]int64{}, map[int64]map[string]bool{}
	c.mu.expected, c.mu.diverged = map[string]expectation{}, nil
	c.mu.renewedFor = map[int64]string{}
}

// ExpectsLeasedKey reports whether a key with a lease is expected to stay.
func (c *Changes) ExpectsLeasedKey() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.mu.expected {
		if c.mu.leaseOf[key] != 0 {
			return true
		}
	}
	return false
}

// ContenderKey returns the key of a contender for a lock or in an election.
func ContenderKey(name []byte, lease int64) string { return fmt.Sprintf("%s/%x", name, lease) }

// Succeeded records the effects of a request of the client with the given name.
func (c *Changes) Succeeded(who string, request, response any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applyLocked(who, request, response)
}

func (c *Changes) applyLocked(who string, request, response any) {
	switch r := request.(type) {
	case *pb.PutRequest:
		if !r.IgnoreLease {
			c.attachLocked(string(r.Key), r.Lease)
		}
		if !r.IgnoreValue {
			c.writtenLocked(who, r.Key, r.Value)
		}
	case *pb.DeleteRangeRequest:
		c.deletedLocked(who, r.Key, r.RangeEnd)
	case *pb.TxnRequest:
		result, ok := response.(*pb.TxnResponse)
		if !ok {
			return
		}
		executed := r.Failure
		if result.GetSucceeded() {
			executed = r.Success
		}
		for i, part := range result.GetResponses() {
			c.applyLocked(who, Operation(executed[i]), part.GetResponseTxn())
		}
	case *v3lockpb.LockRequest:
		c.attachLocked(ContenderKey(r.Name, r.Lease), r.Lease)
	case *v3lockpb.UnlockRequest:
		c.deletedLocked(who, r.Key, nil)
	case *v3electionpb.CampaignRequest:
		c.attachLocked(ContenderKey(r.Name, r.Lease), r.Lease)
		c.writtenLocked(who, []byte(ContenderKey(r.Name, r.Lease)), r.Value)
	case *v3electionpb.ProclaimRequest:
		c.writtenLocked(who, r.GetLeader().GetKey(), r.Value)
	case *v3electionpb.ResignRequest:
		c.deletedLocked(who, r.GetLeader().GetKey(), nil)
	}
}

// Deletions returns a channel that receives a value when a key with the prefix may have been deleted, until stop is
// called.
func (c *Changes) Deletions(prefix string) (deleted <-chan struct{}, stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.listeners == nil {
		c.mu.listeners = map[chan struct{}]string{}
	}
	listener := make(chan struct{}, 1)
	c.mu.listeners[listener] = prefix
	return listener, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.mu.listeners, listener)
	}
}

// removeLocked records that a key was deleted.
func (c *Changes) removeLocked(key string) {
	c.attachLocked(key, 0)
	for listener, prefix := range c.mu.listeners {
		if strings.HasPrefix(key, prefix) {
			routine.Signal(listener)
		}
	}
}

// attachLocked records the lease of a key. The lease is 0 if the key has none, or was deleted.
func (c *Changes) attachLocked(key string, lease int64) {
	delete(c.mu.keysOf[c.mu.leaseOf[key]], key)
	delete(c.mu.leaseOf, key)
	if lease == 0 {
		return
	}
	if c.mu.keysOf[lease] == nil {
		c.mu.keysOf[lease] = map[string]bool{}
	}
	c.mu.leaseOf[key], c.mu.keysOf[lease][key] = lease, true
}

func (c *Changes) writtenLocked(who string, key, value []byte) {
	if expected, ok := c.mu.expected[string(key)]; ok && !bytes.Equal(value, expected.value) {
		c.divergedLocked(string(key), "", who+" has changed it to "+valueText(value))
	}
}

func (c *Changes) deletedLocked(who string, first, end []byte) {
	if len(end) == 0 {
		c.removeLocked(string(first))
		c.divergedLocked(string(first), who, who+" has deleted it")
		return
	}
	inRange := func(key string) bool { return key >= string(first) && (string(end) == "\x00" || key < string(end)) }
	for key := range c.mu.leaseOf {
		if inRange(key) {
			c.removeLocked(key)
		}
	}
	for key := range c.mu.expected {
		if inRange(key) {
			c.divergedLocked(key, who, who+" has deleted it")
		}
	}
}

// keysLocked returns the keys of a lease.
func (c *Changes) keysLocked(lease int64) []string {
	return slices.Sorted(maps.Keys(c.mu.keysOf[lease]))
}

func (c *Changes) detachLocked(lease int64, remover, reason string) {
	for _, key := range c.keysLocked(lease) {
		c.removeLocked(key)
		c.divergedLocked(key, remover, reason)
	}
	delete(c.mu.keysOf, lease)
}

// Revoked records that the client with the given name has revoked a lease.
func (c *Changes) Revoked(lease int64, who string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.detachLocked(lease, who, who+" has revoked its lease")
}

// Expired records that a lease has expired, and why.
func (c *Changes) Expired(lease int64, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Timeline.Note(ByCluster, "lease %x expired because %s; deleted %s", lease, reason, listText(c.keysLocked(lease), inspect.KeyText))
	c.detachLocked(lease, "", "its lease has expired")
}

// divergedLocked records that a key has changed, if the test expects it to stay. remover names the client that has
// removed the key, if any.
func (c *Changes) divergedLocked(key, remover, reason string) {
	expected, ok := c.mu.expected[key]
	if !ok {
		return
	}
	delete(c.mu.expected, key)
	text := fmt.Sprintf("the test expects %s to stay, but %s", PairText([]byte(key), expected.value), reason)
	c.Timeline.Note(">>>", "%s", text)
	c.mu.diverged = append(c.mu.diverged, divergence{
		text: fmt.Sprintf("at %s: %s", seconds(c.Timeline.elapsed()), text), cleanup: remover != "" && remover == expected.holder,
	})
}

// Expect expects that a pair stays. named is the key or the lock that the test has named, and holder is the client that
// has the lease of the pair, if any.
func (c *Changes) Expect(named string, pair *mvccpb.KeyValue, holder string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.expected[string(pair.Key)] = expectation{named: named, value: pair.Value, holder: holder}
	c.attachLocked(string(pair.Key), pair.Lease)
}

// Compare compares the expected keys with the store. culprit is blamed for differences. read returns the pair for a
// key or a lock, or nil if there is none.
func (c *Changes) Compare(culprit string, read func(named string) (*mvccpb.KeyValue, error)) {
	c.mu.Lock()
	expected := maps.Clone(c.mu.expected)
	c.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(expected)) {
		pair, err := read(expected[key].named)
		reason := ""
		switch {
		case err != nil:
			reason = "it cannot be read: " + err.Error()
		case pair == nil:
			reason = culprit + " has removed it"
		case string(pair.Key) != key:
			reason = culprit + " has replaced it with " + PairText(pair.Key, pair.Value)
		case !bytes.Equal(pair.Value, expected[key].value):
			reason = culprit + " has changed it to " + valueText(pair.Value)
		}
		c.mu.Lock()
		if reason == "" {
			c.attachLocked(key, pair.Lease)
		} else {
			c.divergedLocked(key, "", reason)
		}
		c.mu.Unlock()
	}
}

// End ends all expectations, and describes those that were not met. With afterCleanup, it excuses keys that their
// holders have given up since the last command.
func (c *Changes) End(afterCleanup bool) (unmet []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.mu.diverged {
		if !d.cleanup || !afterCleanup {
			unmet = append(unmet, d.text)
		}
	}
	c.mu.diverged = nil
	clear(c.mu.expected)
	return unmet
}

// Listeners returns the number of calls of Deletions that have not been stopped.
func (c *Changes) Listeners() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.listeners)
}
