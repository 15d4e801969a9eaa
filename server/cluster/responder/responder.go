// Package responder is the side of a running member in the questions of package joining. It answers and admits other
// machines, follows members that have moved, and finds other clusters on the machines of its own.
package responder

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// Config contains the parts that a Responder uses. All fields are required.
type Config struct {
	Self        *self.Self
	SelfCheck   *selfcheck.Checker
	Guard       *perimeter.Guard
	Members     reconfig.Changer
	Publication reconfig.Publication
	Secret      joining.Secret
	Founding    joining.FoundingState // from the data directory

	Record     lineage.Record // as of the start
	RecordFile *lineage.File
	Gone       []uint64 // former members that the member list contains until the log is applied
}

// Responder answers the questions of other machines for a member of a cluster. It also keeps the addresses of the
// members up to date.
type Responder struct {
	Config
	run     string // random ID of this process
	asker   joining.Asker
	refused joining.NamedHosts // machines that were not added to the cluster
	// ancestry is that of Record, until Inherit replaces it.
	ancestry atomic.Pointer[lineage.Ancestry]
	// successor is the last member of a successor that has called, until Survey takes it.
	successor atomic.Pointer[peerpb.JoiningMachine]
	separate  atomic.Pointer[error] // see Separate

	mu struct {
		sync.Mutex
		peerURLs []string // at which others reach this member, as far as it knows
		// claimed contains the URLs that each other member has named in its last question. Without a majority, the
		// member list cannot have them.
		claimed           map[uint64][]string
		rival, competitor error // see Rival and Competitor
		// caller describes the last call from another cluster, and called is its time.
		caller   error
		called   time.Time
		competed time.Time // the last call from a Competitor
	}
}

// New returns a Responder.
func New(c Config) *Responder {
	m := &Responder{Config: c, run: rand.Text()}
	m.asker = joining.Asker{Transport: c.Self.Transport, Secret: c.Secret}
	m.mu.peerURLs = c.Self.Config.PeerURLs()
	m.mu.claimed = map[uint64][]string{}
	m.ancestry.Store(&m.Record.Ancestry)
	return m
}

// Service returns the service for other machines.
func (m *Responder) Service() *joining.Service {
	return &joining.Service{Secret: m.Secret, Answer: m.answer, Proved: m.Guard.Proved, Logger: m.Self.Logger}
}

func (m *Responder) isReady() bool   { return routine.Closed(m.Self.Ready) }
func (m *Responder) hasLeader() bool { return m.Self.Node.Lead() != 0 }

func (m *Responder) describe() *peerpb.JoiningMachine {
	list, _ := m.Self.Config.Machines() // none if the list cannot be read
	reaches, revision, ancestry := m.SelfCheck.LogReaches(), m.Self.Store.Revision(), m.ancestry.Load()
	return &peerpb.JoiningMachine{
		Run: m.run, Name: m.Self.Config.Name, PeerUrls: m.peerURLs(),
		ClusterId: m.Self.ClusterID, Lineage: m.SelfCheck.Lineage(), MemberId: m.Self.ID,
		HasLeader: m.hasLeader(), List: list, Starting: !m.isReady(),
		Revision: revision, LogTerm: reaches.Term, LogIndex: reaches.Index,
		Ancestors: ancestry.Ancestors, Survivors: ancestry.Survivors, Survivor: ancestry.Survivor,
		Former: m.former(), Restored: m.Record.Restored,
	}
}

// peerURLs returns the URLs at which others reach this member. A member with data needs no
// --initial-advertise-peer-urls, so the default of this flag yields to the member list.
func (m *Responder) peerURLs() []string {
	m.mu.Lock()
	urls := m.mu.peerURLs
	m.mu.Unlock()
	isDefault := !m.Self.Config.Joins() && slices.Equal(urls, []string{config.DefaultListenPeerURL})
	if own, listed := m.Self.Cluster.Member(m.Self.ID); listed && isDefault {
		return own.PeerURLs
	}
	return urls
}

// isSameCluster reports whether an answer comes from this member's own cluster.
func (m *Responder) isSameCluster(a *peerpb.JoiningAnswer) bool {
	return joining.IsFrom(a, m.Self.ClusterID, m.SelfCheck.Lineage())
}

func (m *Responder) answer(ctx context.Context, host string, q *peerpb.JoiningQuestion) *peerpb.JoiningAnswer {
	a := &peerpb.JoiningAnswer{From: m.describe()}
	if q.Verify && a.From.HasLeader {
		verifying, cancel := context.WithTimeout(ctx, verifyTimeout)
		a.From.HasLeader = m.Self.Node.LinearizableRead(verifying) == nil
		cancel()
	}
	from := q.From
	switch {
	case from.ClusterId == m.Self.ClusterID &&
		(!lineage.Match(from.Lineage, a.From.Lineage) || m.Self.Cluster.IsLeftBehind(from.MemberId)):
		a.Refusal, a.Left = transport.ErrOtherLineage.Error(), m.Self.Cluster.IsLeftBehind(from.MemberId)
		known, found := m.Self.Cluster.Member(from.MemberId)
		a.Awaited = found && !known.HasPublished() && known.LogTerm == 0
		if joining.Succeeds(a, from.ClusterId, from.Lineage) {
			a.Members = m.heirs()
		}
		m.noteCaller(ctx, host, from)
		m.noteSuccessor(ctx, host, from)
	case from.ClusterId != 0 && from.ClusterId != m.Self.ClusterID:
		// The caller may also be looking for a lost member, whose address this machine has got.
		if q.Expected != "" && q.Expected == a.From.Name || overlap(from.List, a.From.List) {
			m.noteCaller(ctx, host, from)
		}
	case from.ClusterId == m.Self.ClusterID && m.Self.Cluster.IsRemoved(from.MemberId):
		a.Refusal, a.Left = membership.ErrIDRemoved.Error(), m.Self.Cluster.HasLeft(from.MemberId)
	case from.ClusterId == m.Self.ClusterID && from.MemberId != m.Self.ID && m.Guard.CheckPeer(ctx, host) == nil:
		m.Self.Transport.Hint(from.MemberId, from.PeerUrls)
		a.Members = m.introduce(from)
		a.Removed = m.Self.Cluster.Removed()
	case from.ClusterId == 0 && m.awaits(from.Disk):
		a.Founded = joining.FromSet(m.Founding.Set)
	}
	switch {
	case q.Confirm != nil:
		a.Refusal = joining.ErrStarted.Error()
	case q.Admit:
		if err := m.admit(ctx, host, from, a); err != nil {
			a.Refusal = err.Error()
			if !m.refused.IsNew(host) {
				break // the machine tries again and again, and logs the reason
			}
			m.Self.Logger.Warn("cannot add a machine to the cluster", zap.String("from", host),
				zap.Strings("peer-urls", from.PeerUrls), zap.Error(err))
		}
	}
	return a
}

// introduce returns the members with all URLs at which they may be. Two members that are not in --join, and have both
// moved, can find each other only through a third one.
func (m *Responder) introduce(caller *peerpb.JoiningMachine) (out []*pb.Member) {
	members := m.Self.Cluster.Members()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.claimed[caller.MemberId] = caller.PeerUrls
	maps.DeleteFunc(m.mu.claimed, func(id uint64, _ []string) bool {
		return !slices.ContainsFunc(members, func(one membership.Member) bool { return one.ID == id })
	})
	for _, one := range members {
		urls := slices.Concat(one.PeerURLs, m.mu.claimed[one.ID])
		out = append(out, &pb.Member{ID: one.ID, IsLearner: one.IsLearner, PeerURLs: urls})
	}
	return out
}

// awaits reports whether the machine with the given disk has founded this cluster, but has never started. It may then
// start as one of the founders.
func (m *Responder) awaits(disk string) bool {
	if !m.Founding.Set.Has(disk) {
		return false
	}
	urls := map[string][]string{}
	for _, f := range m.Founding.Set {
		urls[f.Name] = f.PeerURLs
	}
	founders, _, err := identity.NewCluster(urls, m.Founding.Set.Token())
	if err != nil {
		return false
	}
	for _, f := range founders {
		if f.Name == m.Founding.Set.Find(disk).Name {
			known, found := m.Self.Cluster.Member(f.ID)
			return found && !known.HasPublished() && known.LogTerm == 0
		}
	}
	return false
}

const (
	// reachTimeout is how long to wait for the answer to a question.
	reachTimeout = 2 * time.Second
	// verifyTimeout is how long to wait for a majority before such an answer.
	verifyTimeout = reachTimeout * 3 / 4
	// While a member cannot be reached, the others are asked at intervals that grow from searchInterval to
	// checkInterval.
	searchInterval = time.Second
	checkInterval  = 10 * time.Second
)
