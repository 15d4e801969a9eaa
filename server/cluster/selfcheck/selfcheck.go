package selfcheck

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// ErrStartAgain means that the member must be started again. The next start copies the state of another member.
var ErrStartAgain = errors.New("the member must start again, to copy the state of another member")

// Config contains the settings of a Checker. All fields are required, but the lists may be empty.
type Config struct {
	ID, ClusterID    uint64 // from the data directory or the flags
	Dir              boot.Dir
	KnownLineage     uint64              // from the data directory; may be 0
	HasData          bool                // the store is not empty at the start
	Restarted        bool                // the log existed before this start
	LogEnd           raftnode.Position   // the end of the log at the start
	Founds           bool                // see boot.Opened.Founds
	RebuildFromPeers bool                // --rebuild-from-peers: a member that has lost its log rejoins as a new member
	PeerURLs         []string            // --initial-advertise-peer-urls
	Contacts         []membership.Member // the peers: from the member list, or else from the flags or discovery
	Cluster          *membership.Cluster
	Logger           *zap.Logger
	ElectionTimeout  time.Duration

	// HasFoundingEntries means that the log at the start begins with its first entry, and not with a snapshot.
	HasFoundingEntries bool
	// PreviousRelease is the oldest release beside which this member works, or "" for any.
	PreviousRelease string
	// LookupDelay returns how long it takes to look up the host names of the peers. It may be nil.
	LookupDelay func() time.Duration
	// KnownSuccessors is from the data directory.
	KnownSuccessors lineage.Successors
	// ChangeRecord changes the stored record of the lineage.
	ChangeRecord func(func(*lineage.Record)) error
	// Note writes a note to the data directory, for the next start.
	Note func(boot.Note)
	// IsReady reports whether the member serves clients. It does so once it has joined a quorum.
	IsReady func() bool
	// Fail stops the member with an error. It does not block.
	Fail func(error)
	// Removed stops the member because the others have removed it from the cluster. It does not block.
	Removed func()
	Joins   bool // --join: the member corrects its addresses, and joins the cluster anew if it cannot continue
	// StaysOut means that the member has --join, but does not join anew after an operator has removed it.
	StaysOut bool
}

// Checker stops this process if it must not act under its member ID.
type Checker struct {
	Config
	// Transport must be set before the first connection is opened or accepted.
	Transport *transport.Transport

	log      ownLog
	lost     routine.Once // runs LoseLog
	moved    sync.Once    // runs adviseUpdate
	refusals refusals
	releases releases
	// ownCalls counts the calls that this process has received from its own member ID. Only FindDuplicate makes such calls. If a call does
	// not increase this number, another process has answered it.
	ownCalls atomic.Int64

	suspected chan struct{} // has capacity 1; see SuspectRemoval
	left      atomic.Bool   // see HasLeft
	lineage   atomic.Uint64
	sighted   atomic.Pointer[sighting] // the last call from another lineage

	started time.Time
	hold    hold
	outrun  atomic.Bool // this member was just restored, and a peer knows a longer log of it
}

// New returns a Checker without a transport.
func New(c Config) *Checker {
	checker := &Checker{Config: c, suspected: make(chan struct{}, 1), started: time.Now()}
	checker.hold.suspected, checker.hold.released = make(chan struct{}, 1), make(chan struct{}, 1)
	checker.hold.successors.Store(&c.KnownSuccessors)
	checker.lineage.Store(c.KnownLineage)
	checker.log.raise(c.LogEnd)
	checker.releases.outdated.Store(&map[uint64]string{})
	checker.releases.mu.greetings = map[uint64]greeting{}
	return checker
}

// Reached records a position that this member's log has reached. It must be called before the position is published.
func (c *Checker) Reached(p raftnode.Position) { c.log.raise(p) }

// adviseUpdate logs a warning if the member list does not contain the peer URLs with which this member was started. Members to which this
// one has connected can still reach it. But members that are added later, or were down, use the URLs in the member list, which may no
// longer work.
func (c *Checker) adviseUpdate() {
	own, found := c.Cluster.Member(c.ID)
	if !found || c.Joins || identity.Match(own.PeerURLs, c.PeerURLs) || identity.Match(c.PeerURLs, []string{config.DefaultListenPeerURL}) {
		return
	}
	c.Logger.Warn("the member list has other peer URLs for this member than --initial-advertise-peer-urls: after a move, correct it with "+
		"`etcdctl member update`", zap.String("local-member-id", identity.Hex(c.ID)), zap.Strings("known-peer-urls", own.PeerURLs),
		zap.Strings("initial-advertise-peer-urls", c.PeerURLs))
}

// isActive reports whether a peer accepts this member's streams at the moment.
func (c *Checker) isActive(peer uint64) bool { return !c.Transport.ActiveSince(peer).IsZero() }

// Admit returns an error for streams of members that were removed.
func (c *Checker) Admit(from uint64) error {
	if from == c.ID {
		c.ownCalls.Add(1)
	}
	if c.Cluster.IsLeftBehind(from) { // the caller may run a release without lineages, and would believe that it was removed
		c.OtherLineage(from)
		return transport.ErrOtherLineage
	}
	if c.Cluster.IsRemoved(from) {
		return membership.ErrIDRemoved
	}
	return nil
}
