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
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// ErrStartAgain means that the member must be started again. The next start copies the state of another member.
var ErrStartAgain = errors.New("the member must start again, to copy the state of another member")

// Config contains the settings of a Checker. All fields are required, but the lists may be empty.
type Config struct {
	Self       *self.Self // its Transport must be set before the first connection is opened or accepted
	Boot       *boot.Boot
	Notes      boot.Notes
	RecordFile *lineage.File

	// These fields describe the start.
	KnownLineage    uint64 // from the data directory; may be 0
	KnownSuccessors lineage.Successors
	HasData         bool                // the store is not empty
	Restarted       bool                // the log existed before this start
	LogEnd          raftnode.Position   // the end of the log
	Founds          bool                // see boot.Opened.Founds
	Contacts        []membership.Member // the peers: from the member list, or else from the flags or discovery
	// HasFoundingEntries means that the log begins with its first entry, and not with a snapshot.
	HasFoundingEntries bool

	// PreviousRelease is the oldest release beside which this member works, or "" for any.
	PreviousRelease string
	// StaysOut means that the member has --join, but does not join anew after an operator has removed it.
	StaysOut bool

	// Fail stops the member with an error, and Removed because the others have removed it. Neither blocks. Package
	// lifetime, which stops members, imports this package.
	Fail    func(error)
	Removed func()
}

// Checker stops this process if it must not act under its member ID.
type Checker struct {
	Config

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

// New returns a Checker.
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

// isReady reports whether the member serves clients. It does so once it has joined a quorum.
func (c *Checker) isReady() bool { return routine.Closed(c.Self.Ready) }

// Reached records a position that this member's log has reached. It must be called before the position is published.
func (c *Checker) Reached(p raftnode.Position) { c.log.raise(p) }

// adviseUpdate logs a warning if the member list does not contain the peer URLs with which this member was started. Members to which this
// one has connected can still reach it. But members that are added later, or were down, use the URLs in the member list, which may no
// longer work.
func (c *Checker) adviseUpdate() {
	own, found := c.Self.Cluster.Member(c.Self.ID)
	flag := c.Self.Config.PeerURLs()
	isDefault := identity.Match(flag, []string{config.DefaultListenPeerURL})
	if !found || c.Self.Config.Joins() || identity.Match(own.PeerURLs, flag) || isDefault {
		return
	}
	c.Self.Logger.Warn("the member list has other peer URLs for this member than --initial-advertise-peer-urls: "+
		"after a move, correct it with `etcdctl member update`", zap.String("local-member-id", identity.Hex(c.Self.ID)),
		zap.Strings("known-peer-urls", own.PeerURLs),
		zap.Strings("initial-advertise-peer-urls", flag))
}

// isActive reports whether a peer accepts this member's streams at the moment.
func (c *Checker) isActive(peer uint64) bool { return !c.Self.Transport.ActiveSince(peer).IsZero() }

// Admit returns an error for streams of members that were removed.
func (c *Checker) Admit(from uint64) error {
	if from == c.Self.ID {
		c.ownCalls.Add(1)
	}
	// The caller may run a release without lineages, and would believe that it was removed.
	if c.Self.Cluster.IsLeftBehind(from) {
		c.OtherLineage(from)
		return transport.ErrOtherLineage
	}
	if c.Self.Cluster.IsRemoved(from) {
		return membership.ErrIDRemoved
	}
	return nil
}
