package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
)

// Downgrade describes a downgrade job. While it is Enabled, the cluster may be downgraded to TargetVersion.
type Downgrade struct {
	TargetVersion string `json:"target-version"`
	Enabled       bool   `json:"enabled"`
}

// Cluster is the replicated membership. Only the apply goroutine changes it. Any goroutine may read it.
//
// Invariant: members and removed are disjoint, and equal the content of their buckets.
type Cluster struct {
	id          uint64
	maxLearners int
	mu          struct {
		sync.RWMutex
		members   map[uint64]Member
		removed   map[uint64]string // the values in the bucket, which say who has removed each member
		version   string            // such as "3.7.0"; empty until the members have agreed on one
		downgrade Downgrade
		wish      PlainLogWish
	}
	// plain caches the result of PlainLog.
	plain atomic.Bool
}

// New returns the empty membership of a cluster that admits at most maxLearners learners.
func New(clusterID uint64, maxLearners int) *Cluster {
	c := &Cluster{id: clusterID, maxLearners: maxLearners}
	c.mu.members = map[uint64]Member{}
	c.mu.removed = map[uint64]string{}
	c.plain.Store(true)
	return c
}

// Scan calls fn for each key and value of a bucket in [start, end), in key order. Examples are
// backend.View.ScanBucket and backend.Snapshot.Scan.
type Scan func(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error

// Load replaces the membership with the one in the database that scan reads.
func (c *Cluster) Load(scan Scan) error {
	members, removed := map[uint64]Member{}, map[uint64]string{}
	err := scan(schema.Members, nil, nil, func(k, v []byte) error {
		id, err := schema.ParseMemberKey(k)
		if err != nil {
			return err
		}
		var m Member
		if err := json.Unmarshal(v, &m); err != nil {
			return fmt.Errorf("bucket members: decode member %s: %w", k, err)
		}
		members[id] = m
		return nil
	})
	if err != nil {
		return err
	}
	err = scan(schema.MembersRemoved, nil, nil, func(k, v []byte) error {
		id, err := schema.ParseMemberKey(k)
		removed[id] = cmp.Or(string(v), schema.MemberRemoved)
		return err
	})
	if err != nil {
		return err
	}
	var version string
	var downgrade Downgrade
	err = scan(schema.Cluster, nil, nil, func(k, v []byte) error {
		switch string(k) {
		case schema.ClusterVersion:
			version = string(v)
		case schema.ClusterDowngrade:
			return json.Unmarshal(v, &downgrade)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("bucket cluster: %w", err)
	}
	var wish PlainLogWish
	start, end := schema.KeyRange(schema.UpkeepPlainLog)
	err = scan(schema.Upkeep, start, end, func(_, v []byte) error { return json.Unmarshal(v, &wish) })
	if err != nil {
		return fmt.Errorf("bucket upkeep: decode the request for a plain log: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.members, c.mu.removed = members, removed
	c.mu.version, c.mu.downgrade, c.mu.wish = version, downgrade, wish
	c.notePlainLocked()
	return nil
}

// Adopt replaces the membership with that of draft, which must not be used afterwards.
func (c *Cluster) Adopt(draft *Cluster) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.members, c.mu.removed = draft.mu.members, draft.mu.removed
	c.mu.version, c.mu.downgrade, c.mu.wish = draft.mu.version, draft.mu.downgrade, draft.mu.wish
	c.notePlainLocked()
}

func (c *Cluster) notePlainLocked() {
	c.plain.Store(len(c.mu.members) == 0 || c.countPlainLocked() > 0 || c.mu.wish.Plain || c.mu.downgrade.Enabled)
}

func (c *Cluster) countPlainLocked() int {
	n := 0
	for _, m := range c.mu.members {
		if m.NeedsPlainLog() {
			n++
		}
	}
	return n
}

// CountPlain returns the number of members that need a plain log; see PlainLog.
func (c *Cluster) CountPlain() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.countPlainLocked()
}

// PlainLog reports whether the log must be plain, which means that it contains only entries that etcd understands. This is
// the case if a member needs a plain log, a client has requested one, a downgrade is enabled, or no member is known yet.
func (c *Cluster) PlainLog() bool { return c.plain.Load() }

// AllConfirmCalls reports whether there are members, and all have published that they confirm their calls. It is false
// while a member has never started, because it may start as etcd.
func (c *Cluster) AllConfirmCalls() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, m := range c.mu.members {
		if !m.ConfirmsCalls {
			return false
		}
	}
	return len(c.mu.members) > 0
}

// Programs counts the members whose programs do not store all that other members publish.
type Programs struct {
	Plain           int // see CountPlain
	WithoutDialback int // the members that have published themselves without ConfirmsCalls
}

// Programs returns the current numbers.
func (c *Cluster) Programs() Programs {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := Programs{Plain: c.countPlainLocked()}
	for _, m := range c.mu.members {
		if m.HasPublished() && !m.ConfirmsCalls {
			p.WithoutDialback++
		}
	}
	return p
}

// ID returns the cluster ID.
func (c *Cluster) ID() uint64 { return c.id }

// Members returns all members, sorted by ID.
func (c *Cluster) Members() []Member {
	c.mu.RLock()
	defer c.mu.RUnlock()
	out := make([]Member, 0, len(c.mu.members))
	for _, id := range slices.Sorted(maps.Keys(c.mu.members)) {
		out = append(out, c.mu.members[id])
	}
	return out
}

// Member returns the member with the given ID, and whether it exists.
func (c *Cluster) Member(id uint64) (Member, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	m, ok := c.mu.members[id]
	return m, ok
}

// Removed returns the IDs of removed members, in ascending order.
func (c *Cluster) Removed() []uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Sorted(maps.Keys(c.mu.removed))
}

// IsRemoved reports whether the member with the given ID was removed from the cluster.
func (c *Cluster) IsRemoved(id uint64) bool { return c.removal(id) != "" }

// HasLeft reports whether an operator has removed the member with the given ID from the cluster.
func (c *Cluster) HasLeft(id uint64) bool {
	how := c.removal(id)
	return how != "" && how != schema.MemberReplaced
}

// IsLeftBehind reports whether --force-new-cluster has removed the member with the given ID. Such a member was not removed from its own cluster,
// which may still be running.
func (c *Cluster) IsLeftBehind(id uint64) bool { return c.removal(id) == schema.MemberLeftBehind }

func (c *Cluster) removal(id uint64) string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.mu.removed[id]
}

// IsLearner reports whether the member with the given ID is a learner.
func (c *Cluster) IsLearner(id uint64) bool {
	m, ok := c.Member(id)
	return ok && m.IsLearner
}

// Version returns the cluster version, such as "3.7.0". It is empty until the members have agreed on one.
func (c *Cluster) Version() string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.mu.version
}

// Downgrade returns the current downgrade. If there is none, the result is not Enabled.
func (c *Cluster) Downgrade() Downgrade {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.mu.downgrade
}

// ConfState returns the membership as a raft configuration.
func (c *Cluster) ConfState() *raftpb.ConfState {
	cs := &raftpb.ConfState{AutoLeave: new(bool)}
	for _, m := range c.Members() {
		if m.IsLearner {
			cs.Learners = append(cs.Learners, m.ID)
		} else {
			cs.Voters = append(cs.Voters, m.ID)
		}
	}
	return cs
}

// Snap returns the membership in the form that etcd stores in a .snap file next to the database. index and term
// are the position of that snapshot in the log.
func (c *Cluster) Snap(index, term uint64) *snapfile.Snapshot {
	snap := &snapfile.Snapshot{
		Term: term, Index: index, ConfState: c.ConfState(), Removed: c.Removed(), Version: c.Version(),
	}
	for _, m := range c.Members() {
		snap.Members = append(snap.Members, snapfile.Member{
			ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner,
		})
	}
	return snap
}

// Check returns an error if the change cannot be applied. The result depends only on replicated
// state. The maximum number of learners is a local setting, so the proposing member checks it with
// CheckLearners.
func (c *Cluster) Check(change Change) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	id := change.Member.ID
	if c.mu.removed[id] != "" {
		return ErrIDRemoved
	}
	current, exists := c.mu.members[id]
	switch change.Type {
	case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
		switch {
		case change.Promote && !exists:
			return ErrMemberNotFound
		case change.Promote && !current.IsLearner:
			return ErrNotLearner
		case change.Promote:
			return nil
		case exists:
			return ErrIDExists
		}
		return c.checkURLsLocked(change.Member)
	case raftpb.ConfChangeRemoveNode:
		switch {
		case !exists:
			return ErrMemberNotFound
		case !c.hasVoterExceptLocked(id):
			return ErrLastVoter
		}
		return nil
	case raftpb.ConfChangeUpdateNode:
		if !exists {
			return ErrMemberNotFound
		}
		return c.checkURLsLocked(change.Member)
	}
	return fmt.Errorf("%w: type %v", ErrMalformed, change.Type)
}

// CheckLearners returns ErrTooManyLearners if one more learner would exceed --max-learners.
func (c *Cluster) CheckLearners() error {
	if len(c.ConfState().Learners) >= c.maxLearners {
		return ErrTooManyLearners
	}
	return nil
}

// hasVoterExceptLocked reports whether a member other than id is a voter.
func (c *Cluster) hasVoterExceptLocked(id uint64) bool {
	for other, m := range c.mu.members {
		if other != id && !m.IsLearner {
			return true
		}
	}
	return false
}

func (c *Cluster) checkURLsLocked(m Member) error {
	for id, other := range c.mu.members {
		if id == m.ID {
			continue
		}
		for _, url := range m.PeerURLs {
			if slices.Contains(other.PeerURLs, url) {
				return ErrPeerURLExists
			}
		}
	}
	return nil
}

// Batch collects the writes of one log entry, and takes ownership of keys and values. *backend.Batch implements it.
type Batch interface {
	Put(bucket schema.Bucket, key, value []byte)
	Delete(bucket schema.Bucket, key []byte)
}

// Save writes all members, the removed members and the version to a database that has none.
func (c *Cluster) Save(batch Batch) {
	for _, m := range c.Members() {
		batch.Put(schema.Members, m.Key(), m.Value())
	}
	for _, id := range c.Removed() {
		batch.Put(schema.MembersRemoved, schema.MemberKey(id), []byte(schema.MemberRemoved))
	}
	if version := c.Version(); version != "" {
		batch.Put(schema.Cluster, []byte(schema.ClusterVersion), []byte(version))
	}
}

// Correct makes the membership match a raft configuration: it sets the roles of the members, and removes the members that conf lacks.
func (c *Cluster) Correct(batch Batch, conf *raftpb.ConfState) {
	for _, m := range c.Members() {
		learner := slices.Contains(conf.GetLearners(), m.ID)
		if !learner && !slices.Contains(conf.GetVoters(), m.ID) {
			c.Apply(batch, Change{Type: raftpb.ConfChangeRemoveNode, Member: m})
		} else if learner != m.IsLearner {
			m.IsLearner = learner
			c.mu.Lock()
			c.putLocked(batch, m)
			c.mu.Unlock()
		}
	}
}

// Apply records a change in memory, and adds its writes to batch. Check must have accepted the change.
func (c *Cluster) Apply(batch Batch, change Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := change.Member
	switch {
	case change.Type == raftpb.ConfChangeRemoveNode:
		delete(c.mu.members, m.ID)
		value := schema.MemberRemoved
		switch {
		case change.ByCluster:
			value = schema.MemberReplaced
		case change.Forced:
			value = schema.MemberLeftBehind
		}
		c.mu.removed[m.ID] = value
		batch.Delete(schema.Members, m.Key())
		batch.Put(schema.MembersRemoved, m.Key(), []byte(value))
		c.notePlainLocked()
		return
	case change.Promote:
		m = c.mu.members[m.ID]
		m.IsLearner = false
	case change.Type == raftpb.ConfChangeUpdateNode:
		current := c.mu.members[m.ID]
		current.PeerURLs = m.PeerURLs
		m = current
	}
	c.putLocked(batch, m)
}

// SetAttributes records the attributes that a member has published at its start: name, client URLs and, for members of
// Upkeep, the position of its log. It does nothing if the member was removed.
func (c *Cluster) SetAttributes(batch Batch, published Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, ok := c.mu.members[published.ID]
	if !ok {
		return
	}
	m.Name, m.ClientURLs, m.Joined = published.Name, published.ClientURLs, published.Joined
	m.ConfirmsCalls = published.ConfirmsCalls
	if published.LogTerm != 0 {
		m.LogTerm, m.LogIndex, m.PlainLog = published.LogTerm, published.LogIndex, published.PlainLog
	} else {
		// The member runs etcd, because it has published no position. If it ran Upkeep before, its old position is
		// still in LogTerm. PlainLog then shows that it now runs etcd.
		m.PlainLog = m.LogTerm != 0
	}
	c.putLocked(batch, m)
}

func (c *Cluster) putLocked(batch Batch, m Member) {
	c.mu.members[m.ID] = m
	c.notePlainLocked()
	batch.Put(schema.Members, m.Key(), m.Value())
}

// SetVersion records the cluster version.
func (c *Cluster) SetVersion(batch Batch, version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.version = version
	batch.Put(schema.Cluster, []byte(schema.ClusterVersion), []byte(version))
}

// SetDowngrade records the state of a downgrade.
func (c *Cluster) SetDowngrade(batch Batch, d Downgrade) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.downgrade = d
	c.notePlainLocked()
	value, _ := json.Marshal(d)
	batch.Put(schema.Cluster, []byte(schema.ClusterDowngrade), value)
}
