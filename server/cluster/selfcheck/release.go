package selfcheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// A member works beside the previous release, and has no code for older ones. It learns the release of a peer from the
// hello of each stream and probe. Nothing is stored, so a stopped member does not count, whatever it has run. Members
// of etcd send no hello.
//
// A peer with an older release is outdated. The refusal to work with it must not cost the quorum, so this member looks
// at who has one:
//
//	the outdated voters   this member stops, and they continue without it
//	the other voters      they exclude the outdated peers, which count as down until they are upgraded
//	only both together    this member tolerates the outdated peers, and reports that as a problem
//
// A member begins by excluding. So an upgrade that skips a release ends before the member has exchanged a log entry.

// stancePatience is how long the voters must call for another stance before a member takes it. A voter may only be
// restarting, or may fail at each start.
const stancePatience = 15 * time.Second

// stance is how a member treats outdated peers.
type stance int

const (
	excluding stance = iota
	tolerating
	stopping
)

// greeting is the last hello of a peer.
type greeting struct {
	release string
	at      time.Time
}

// releases contains the releases of the peers. The transport reads the atomic fields while it holds its own locks.
type releases struct {
	outdated  atomic.Pointer[map[uint64]string] // releases by member ID; replaced, and never changed in place
	tolerates atomic.Bool

	mu struct {
		sync.Mutex
		greetings map[uint64]greeting
		due       stance // the stance that the voters have called for since dueSince
		dueSince  time.Time
	}
}

// Greeted records the release in the hello of a peer. Peers repeat their hellos every few seconds, and sooner while
// they are refused. So the stance needs no timer.
func (c *Checker) Greeted(peer uint64, release string) {
	r := &c.releases
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.mu.greetings[peer]
	r.mu.greetings[peer] = greeting{release, time.Now()}
	if release != before.release {
		outdated := maps.Clone(*r.outdated.Load())
		delete(outdated, peer)
		if release != "" && membership.OlderVersion(release, c.PreviousRelease) {
			outdated[peer] = release
			c.Self.Logger.Error("a peer runs an outdated release; upgrade it",
				zap.String("peer", c.nameOf(peer)), zap.String("release", release),
				zap.String("oldest-supported-release", c.PreviousRelease))
		}
		r.outdated.Store(&outdated)
	}
	if len(*r.outdated.Load()) == 0 {
		r.mu.due = excluding
		r.tolerates.Store(false)
		return
	}
	c.takeStanceLocked()
}

func (c *Checker) takeStanceLocked() {
	r := &c.releases
	voters := c.knownVoters()
	isCertain := len(voters) > 0
	if !isCertain { // all members call a machine that has just joined
		voters = slices.Collect(maps.Keys(r.mu.greetings))
	}
	if due := c.dueStanceLocked(voters); due != r.mu.due {
		r.mu.due = due
		r.mu.dueSince = time.Now()
	}
	stopsAtOnce := r.mu.due == stopping && isCertain && !c.isReady() && !r.tolerates.Load()
	if !stopsAtOnce && time.Since(r.mu.dueSince) < stancePatience {
		return
	}
	switch r.mu.due {
	case stopping:
		c.Fail(fmt.Errorf("%s: upgrade in steps, one release at a time, or stop all members and upgrade them together",
			c.describeOutdated()))
	case tolerating:
		if !r.tolerates.Swap(true) {
			c.Self.Logger.Error("admitted outdated peers, because there is no quorum without them; upgrade them")
		}
	case excluding:
		if r.tolerates.Swap(false) {
			c.Self.Logger.Info("excluded outdated peers again, because there is a quorum without them")
		}
	}
}

func (c *Checker) dueStanceLocked(voters []uint64) stance {
	current, outdated := 0, 0
	for _, id := range voters {
		hello, hasGreeted := c.releases.mu.greetings[id]
		_, isEtcd := c.Self.Transport.EtcdVersion(id)
		since := c.Self.Transport.ActiveSince(id)
		switch {
		case id == c.Self.ID, isEtcd:
			current++
		case !hasGreeted, since.IsZero(), c.Self.Transport.LogStalled(id):
		case (*c.releases.outdated.Load())[id] == "":
			current++
		case !hello.at.Before(since): // otherwise, the peer may have been upgraded since its hello
			outdated++
		}
	}
	switch quorum := len(voters)/2 + 1; {
	case outdated >= quorum:
		return stopping
	case current < quorum && (c.releases.tolerates.Load() || c.describeOutdated() != ""):
		return tolerating // any outdated peer counts, because it may have become a voter while this member was down
	}
	return excluding
}

// knownVoters returns the IDs of the voters, or none if they are unknown. A new member that replays the log ignores the
// members before its own addition.
func (c *Checker) knownVoters() (ids []uint64) {
	if _, listed := c.Self.Cluster.Member(c.Self.ID); listed {
		return c.voterIDs()
	}
	for _, m := range c.Contacts {
		if !m.IsLearner {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Excludes returns an error if this member exchanges no log entries and no databases with a peer.
func (c *Checker) Excludes(peer uint64) error {
	release := (*c.releases.outdated.Load())[peer]
	if release == "" || c.releases.tolerates.Load() {
		return nil
	}
	return fmt.Errorf("member %s runs Upkeep %s, but member %s needs %s or later",
		identity.Hex(peer), release, identity.Hex(c.Self.ID), c.PreviousRelease)
}

// Outdated describes the running peers that have an outdated release, with the remedy. It returns "" if there are none.
func (c *Checker) Outdated() string {
	switch text := c.describeOutdated(); {
	case text == "":
		return ""
	case c.releases.tolerates.Load():
		return text + "; they work together only because there is no quorum otherwise: complete the upgrade"
	default:
		return text + "; an older member counts as down: complete the upgrade"
	}
}

func (c *Checker) describeOutdated() string {
	var peers []string
	for id, release := range *c.releases.outdated.Load() {
		if _, isEtcd := c.Self.Transport.EtcdVersion(id); !isEtcd && c.isActive(id) {
			peers = append(peers, fmt.Sprintf("%s runs Upkeep %s", c.nameOf(id), release))
		}
	}
	if len(peers) == 0 {
		return ""
	}
	slices.Sort(peers)
	return fmt.Sprintf("%s, but the release of %s works only beside %s or later",
		english.WordSeries(peers, "and"), c.nameOf(c.Self.ID), c.PreviousRelease)
}

func (c *Checker) nameOf(id uint64) string {
	m, _ := c.Self.Cluster.Member(id)
	return cmp.Or(m.Name, "member "+identity.Hex(id))
}
