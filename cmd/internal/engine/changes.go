package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/inspect"
)

// changes follows the successful requests of clients. From them, it knows the keys of each lease, and notices when a key changes that the test
// expects to stay. A watch would be simpler, but it would stall when its member is cut off, and tests that count watchers would see it.
type changes struct {
	timeline *timeline
	mu       struct {
		sync.Mutex
		leaseOf  map[string]int64          // the keys that have a lease
		keysOf   map[int64]map[string]bool // the inverse of leaseOf
		expected map[string]expectation
		diverged []divergence
		// listeners maps the channels of the method deletions to their prefixes.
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

// testContinues records that the changes so far do not belong to the cleanup of the test.
func (c *changes) testContinues() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.mu.diverged {
		c.mu.diverged[i].cleanup = false
	}
}

func (c *changes) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.leaseOf, c.mu.keysOf = map[string]int64{}, map[int64]map[string]bool{}
	c.mu.expected, c.mu.diverged = map[string]expectation{}, nil
}

// expectsLeasedKey reports whether a key with a lease is expected to stay.
func (c *changes) expectsLeasedKey() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.mu.expected {
		if c.mu.leaseOf[key] != 0 {
			return true
		}
	}
	return false
}

// contenderKey returns the key of a contender for a lock or in an election.
func contenderKey(name []byte, lease int64) string { return fmt.Sprintf("%s/%x", name, lease) }

// succeeded records the effects of a request of the client with the given name.
func (c *changes) succeeded(who string, request, response any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applyLocked(who, request, response)
}

func (c *changes) applyLocked(who string, request, response any) {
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
			c.applyLocked(who, operation(executed[i]), part.GetResponseTxn())
		}
	case *v3lockpb.LockRequest:
		c.attachLocked(contenderKey(r.Name, r.Lease), r.Lease)
	case *v3lockpb.UnlockRequest:
		c.deletedLocked(who, r.Key, nil)
	case *v3electionpb.CampaignRequest:
		c.attachLocked(contenderKey(r.Name, r.Lease), r.Lease)
		c.writtenLocked(who, []byte(contenderKey(r.Name, r.Lease)), r.Value)
	case *v3electionpb.ProclaimRequest:
		c.writtenLocked(who, r.GetLeader().GetKey(), r.Value)
	case *v3electionpb.ResignRequest:
		c.deletedLocked(who, r.GetLeader().GetKey(), nil)
	}
}

// deletions returns a channel that receives a value when a key with the prefix may have been deleted, until stop is called.
func (c *changes) deletions(prefix string) (deleted <-chan struct{}, stop func()) {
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
func (c *changes) removeLocked(key string) {
	c.attachLocked(key, 0)
	for listener, prefix := range c.mu.listeners {
		if strings.HasPrefix(key, prefix) {
			routine.Signal(listener)
		}
	}
}

// attachLocked records the lease of a key. The lease is 0 if the key has none, or was deleted.
func (c *changes) attachLocked(key string, lease int64) {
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

func (c *changes) writtenLocked(who string, key, value []byte) {
	if expected, ok := c.mu.expected[string(key)]; ok && !bytes.Equal(value, expected.value) {
		c.divergedLocked(string(key), "", who+" has changed it to "+valueText(value))
	}
}

func (c *changes) deletedLocked(who string, first, end []byte) {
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
func (c *changes) keysLocked(lease int64) []string {
	return slices.Sorted(maps.Keys(c.mu.keysOf[lease]))
}

func (c *changes) detachLocked(lease int64, remover, reason string) {
	for _, key := range c.keysLocked(lease) {
		c.removeLocked(key)
		c.divergedLocked(key, remover, reason)
	}
	delete(c.mu.keysOf, lease)
}

// revoked records that the client with the given name has revoked a lease.
func (c *changes) revoked(lease int64, who string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.detachLocked(lease, who, who+" has revoked its lease")
}

// expired records that a lease has expired, and why.
func (c *changes) expired(lease int64, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeline.note(byCluster, "lease %x expired because %s; deleted %s", lease, reason, listText(c.keysLocked(lease), inspect.KeyText))
	c.detachLocked(lease, "", "its lease has expired")
}

// divergedLocked records that a key has changed, if the test expects it to stay. remover names the client that has removed the key, if any.
func (c *changes) divergedLocked(key, remover, reason string) {
	expected, ok := c.mu.expected[key]
	if !ok {
		return
	}
	delete(c.mu.expected, key)
	text := fmt.Sprintf("the test expects %s to stay, but %s", pairText([]byte(key), expected.value), reason)
	c.timeline.note(">>>", "%s", text)
	c.mu.diverged = append(c.mu.diverged, divergence{
		text: fmt.Sprintf("at %s: %s", seconds(c.timeline.elapsed()), text), cleanup: remover != "" && remover == expected.holder,
	})
}

func (c *Cluster) expect(ctx context.Context, command verbs.Command) (string, error) {
	pair, err := c.holder(ctx, command.Key)
	if err != nil {
		return "", err
	}
	expected := expectation{named: command.Key, value: pair.Value}
	if pair.Lease != 0 {
		expected.holder = c.ledger.ownerOf(pair.Lease, c.shared).name
	}
	c.changes.mu.Lock()
	defer c.changes.mu.Unlock()
	c.changes.mu.expected[string(pair.Key)] = expected
	c.changes.attachLocked(string(pair.Key), pair.Lease)
	return pairText(pair.Key, pair.Value) + " is expected to stay", nil
}

// compareExpected compares the expected keys with the store. It is called after a restore, which changes keys without a request for them.
func (c *Cluster) compareExpected(ctx context.Context) {
	c.changes.mu.Lock()
	expected := maps.Clone(c.changes.mu.expected)
	c.changes.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(expected)) {
		pair, err := c.holder(ctx, expected[key].named)
		reason := ""
		switch refusal, _ := errors.AsType[*verbs.Error](err); {
		case refusal != nil && refusal.Code == http.StatusNotFound:
			reason = "a restore has removed it"
		case err != nil:
			reason = "it cannot be read after a restore: " + err.Error()
		case string(pair.Key) != key:
			reason = "a restore has replaced it with " + pairText(pair.Key, pair.Value)
		case !bytes.Equal(pair.Value, expected[key].value):
			reason = "a restore has changed it to " + valueText(pair.Value)
		}
		c.changes.mu.Lock()
		if reason == "" {
			c.changes.attachLocked(key, pair.Lease)
		} else {
			c.changes.divergedLocked(key, "", reason)
		}
		c.changes.mu.Unlock()
	}
}

func (c *Cluster) check(_ context.Context, command verbs.Command) (string, error) {
	c.changes.mu.Lock()
	defer c.changes.mu.Unlock()
	var diverged []string
	for _, d := range c.changes.mu.diverged {
		if !d.cleanup || command.What != "after-cleanup" {
			diverged = append(diverged, d.text)
		}
	}
	c.changes.mu.diverged = nil
	clear(c.changes.mu.expected)
	if len(diverged) > 0 {
		return "", verbs.Conflict("%s", strings.Join(diverged, "\n"))
	}
	return "all expected keys have stayed", nil
}
