package joining

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// ResponderConfig contains the settings of a Responder. All fields are required.
type ResponderConfig struct {
	ID, ClusterID uint64
	Settings      *config.Config // with the URLs and the name of the member
	Founding      FoundingState  // from the data directory
	Secret        Secret
	Cluster       *membership.Cluster
	Transport     *transport.Transport
	Guard         *perimeter.Guard
	Logger        *zap.Logger

	Record   lineage.Record // as of the start
	Gone     []uint64       // former members that Cluster contains until the log is applied
	Lineage  func() uint64
	Revision func() int64
	// LogReaches returns a position that this member's log has reached.
	LogReaches func() raftnode.Position
	HasLeader  func() bool
	// HasMajority reports whether a majority of the voters answers now.
	HasMajority func(context.Context) bool
	// WantsVoters reports whether the policy lets the cluster change its members by itself.
	WantsVoters func() bool
	IsLeader    func() bool
	IsReady     func() bool
	// Add adds a learner with the given peer URLs. If a member that does not run has these URLs, Add removes it first.
	Add func(ctx context.Context, peerURLs []string) error
	// Move changes the URLs of this member in the member list.
	Move func(ctx context.Context, peerURLs, clientURLs []string) error
	// SuspectRemoval is called when a member says that this one was removed from the cluster. It does not block.
	SuspectRemoval func()
	// SuspectSuccessor is called when a member of a forced successor of this cluster answers. It does not block.
	SuspectSuccessor func()
	// Successors returns the successors that this member remembers.
	Successors func() lineage.Successors
	// ChangeRecord changes the stored Record.
	ChangeRecord func(func(*lineage.Record)) error
}

// Responder answers the questions of other machines for a member of a cluster. It also keeps the addresses of the
// members up to date.
type Responder struct {
	ResponderConfig
	run     string // random ID of this process
	asker   Asker
	refused recent // machines that were not added to the cluster
	// ancestry is that of Record, until Inherit replaces it.
	ancestry atomic.Pointer[lineage.Ancestry]
	// successor is the last member of a successor that has called, until Survey takes it.
	successor atomic.Pointer[peerpb.JoiningMachine]
	separate  atomic.Pointer[error] // see Separate

	mu struct {
		sync.Mutex
		peerURLs []string // at which others reach this member, as far as it knows
		// claimed contains the URLs that each other member has named in its last question. Without a majority, the member list cannot have them.
		claimed           map[uint64][]string
		rival, competitor error // see Rival and Competitor
		// caller describes the last call from another cluster, and called is its time.
		caller   error
		called   time.Time
		competed time.Time // the last call from a Competitor
	}
}

// NewResponder returns a Responder.
func NewResponder(c ResponderConfig) *Responder {
	m := &Responder{ResponderConfig: c, run: rand.Text(), asker: Asker{Transport: c.Transport, Secret: c.Secret}}
	m.mu.peerURLs, m.mu.claimed = c.Settings.PeerURLs(), map[uint64][]string{}
	m.ancestry.Store(&m.Record.Ancestry)
	return m
}

// Service returns the service for other machines.
func (m *Responder) Service() *Service {
	return &Service{Secret: m.Secret, Answer: m.answer, Proved: m.Guard.Proved, Logger: m.Logger}
}

func (m *Responder) describe() *peerpb.JoiningMachine {
	list, _ := m.Settings.Machines() // none if the list cannot be read
	reaches, revision, ancestry := m.LogReaches(), m.Revision(), m.ancestry.Load()
	return &peerpb.JoiningMachine{
		Run: m.run, Name: m.Settings.Name, PeerUrls: m.peerURLs(),
		ClusterId: m.ClusterID, Lineage: m.Lineage(), MemberId: m.ID,
		HasLeader: m.HasLeader(), List: list, Starting: !m.IsReady(),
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
	isDefault := !m.Settings.Joins() && slices.Equal(urls, []string{config.DefaultListenPeerURL})
	if own, listed := m.Cluster.Member(m.ID); listed && isDefault {
		return own.PeerURLs
	}
	return urls
}

// isSameCluster reports whether an answer comes from this member's own cluster.
func (m *Responder) isSameCluster(a *peerpb.JoiningAnswer) bool {
	return IsFrom(a, m.ClusterID, m.Lineage())
}

// IsFrom reports whether an answer comes from a member of the given cluster and lineage.
func IsFrom(a *peerpb.JoiningAnswer, cluster, of uint64) bool {
	return a.From.ClusterId == cluster && lineage.Match(a.From.Lineage, of) &&
		refusal.Of(a) != refusal.OtherLineage
}

func (m *Responder) answer(ctx context.Context, host string, q *peerpb.JoiningQuestion) *peerpb.JoiningAnswer {
	a := &peerpb.JoiningAnswer{From: m.describe()}
	if q.Verify && a.From.HasLeader {
		verifying, cancel := context.WithTimeout(ctx, verifyTimeout)
		a.From.HasLeader = m.HasMajority(verifying)
		cancel()
	}
	from := q.From
	switch {
	case from.ClusterId == m.ClusterID && (!lineage.Match(from.Lineage, a.From.Lineage) || m.Cluster.IsLeftBehind(from.MemberId)):
		a.Refusal, a.Left = transport.ErrOtherLineage.Error(), m.Cluster.IsLeftBehind(from.MemberId)
		known, found := m.Cluster.Member(from.MemberId)
		a.Awaited = found && len(known.ClientURLs) == 0 && known.LogTerm == 0
		if Succeeds(a, from.ClusterId, from.Lineage) {
			a.Members = m.heirs()
		}
		m.noteCaller(ctx, host, from)
		m.noteSuccessor(ctx, host, from)
	case from.ClusterId != 0 && from.ClusterId != m.ClusterID:
		// The caller may also be looking for a lost member, whose address this machine has got.
		if q.Expected != "" && q.Expected == a.From.Name || overlap(from.List, a.From.List) {
			m.noteCaller(ctx, host, from)
		}
	case from.ClusterId == m.ClusterID && m.Cluster.IsRemoved(from.MemberId):
		a.Refusal, a.Left = membership.ErrIDRemoved.Error(), m.Cluster.HasLeft(from.MemberId)
	case from.ClusterId == m.ClusterID && from.MemberId != m.ID && m.Guard.CheckPeer(ctx, host) == nil:
		m.Transport.Hint(from.MemberId, from.PeerUrls)
		a.Members = m.introduce(from)
		a.Removed = m.Cluster.Removed()
	case from.ClusterId == 0 && m.awaits(from.Disk):
		a.Founded = FromSet(m.Founding.Set)
	}
	switch {
	case q.Confirm != nil:
		a.Refusal = ErrStarted.Error()
	case q.Admit:
		if err := m.admit(ctx, host, from, a); err != nil {
			a.Refusal = err.Error()
			if !m.refused.isNew(host) {
				break // the machine tries again and again, and logs the reason
			}
			m.Logger.Warn("cannot add a machine to the cluster", zap.String("from", host), zap.Strings("peer-urls", from.PeerUrls), zap.Error(err))
		}
	}
	return a
}

// introduce returns the members with all URLs at which they may be. Two members that are not in --join, and have both moved, can find each other
// only through a third one.
func (m *Responder) introduce(caller *peerpb.JoiningMachine) (out []*pb.Member) {
	members := m.Cluster.Members()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.claimed[caller.MemberId] = caller.PeerUrls
	maps.DeleteFunc(m.mu.claimed, func(id uint64, _ []string) bool {
		return !slices.ContainsFunc(members, func(one membership.Member) bool { return one.ID == id })
	})
	for _, one := range members {
		out = append(out, &pb.Member{ID: one.ID, IsLearner: one.IsLearner, PeerURLs: slices.Concat(one.PeerURLs, m.mu.claimed[one.ID])})
	}
	return out
}

// awaits reports whether the machine with the given disk has founded this cluster, but has never started. It may then start as one of the
// founders.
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
			known, found := m.Cluster.Member(f.ID)
			return found && len(known.ClientURLs) == 0 && known.LogTerm == 0
		}
	}
	return false
}

var errNoConsent = errors.New("this cluster was not started with --join, and admits no machines by itself: add the machine with `upkeepctl member " +
	"add` and start it without --join, or let the cluster admit machines with `upkeepctl maintenance policy set --voters N`")

// unlisted returns the refusal for a machine that the cluster does not know.
func (m *Responder) unlisted(host string, peerURLs []string) error {
	add := cmdline.Plain(cmdline.Ctl("member add new --learner --peer-urls", strings.Join(peerURLs, ",")))
	if !m.Settings.Joins() {
		return fmt.Errorf("%s is not a machine of this cluster: to admit it, run %s on a member", host, add)
	}
	if m.Settings.CheckMachines() != nil { // its text is not for strangers
		return fmt.Errorf("%s cannot be admitted while the file in the --join of %s is invalid: correct it; the log "+
			"of that member names the mistake", host, m.Settings.Name)
	}
	return fmt.Errorf("%s is not in the --join of this cluster: to admit it, run %s on a member, or start all "+
		"machines with the same --join-token-file", host, add)
}

// admit adds a machine without data to the cluster. It first asks this machine back at its own address: otherwise, a firewall could keep
// the other members from reaching it, or two machines could get the same ID.
func (m *Responder) admit(
	ctx context.Context, host string, from *peerpb.JoiningMachine, a *peerpb.JoiningAnswer,
) error {
	if !m.Settings.Joins() && !m.WantsVoters() {
		return errNoConsent
	}
	if !m.Guard.MayJoin(ctx, host) {
		return m.unlisted(host, from.PeerUrls)
	}
	if !a.From.HasLeader {
		return fmt.Errorf("the cluster has no leader")
	}
	for _, u := range from.PeerUrls {
		once, cancel := m.Transport.WithTimeout(ctx, reachTimeout, u)
		back, err := m.asker.Ask(once, u, &peerpb.JoiningQuestion{From: m.describe()})
		cancel()
		if err != nil {
			return fmt.Errorf("the members cannot reach this machine at %s: %w; open this port for them, or set --initial-advertise-peer-urls", u, err)
		}
		if back.From.Run != from.Run {
			return fmt.Errorf("another machine answers at %s: set --initial-advertise-peer-urls to the address of this one", u)
		}
	}
	a.WasVoter = slices.ContainsFunc(m.Cluster.Members(), func(one membership.Member) bool {
		return !one.IsLearner && identity.Match(one.PeerURLs, from.PeerUrls)
	})
	if err := m.Add(ctx, from.PeerUrls); err != nil {
		return err
	}
	a.Members = nil
	for _, one := range m.Cluster.Members() {
		a.Members = append(a.Members, one.Proto())
		if identity.Match(one.PeerURLs, from.PeerUrls) {
			a.YourId = one.ID
		}
	}
	m.Logger.Info("added a machine to the cluster", zap.String("member-id", identity.Hex(a.YourId)), zap.Strings("peer-urls", from.PeerUrls))
	return nil
}

const (
	// reachTimeout is how long to wait for the answer to a question.
	reachTimeout = 2 * time.Second
	// verifyTimeout is how long to wait for a majority before such an answer.
	verifyTimeout = reachTimeout * 3 / 4
	// While a member cannot be reached, the others are asked at intervals that grow from searchInterval to checkInterval.
	searchInterval = time.Second
	checkInterval  = 10 * time.Second
)

// FollowAddresses keeps the addresses of the members up to date until ctx ends. Members may get new addresses while they are stopped or
// running. If a member does not answer at its address in the member list, the machines in --join are asked who they are. This works without
// a majority, so all members can move at once. When this member itself has moved, it corrects its entry in the member list.
func (m *Responder) FollowAddresses(ctx context.Context) {
	search := searchInterval
	for {
		pause := checkInterval
		if m.check(ctx) {
			search = searchInterval
		} else {
			pause, search = search, min(2*search, checkInterval)
		}
		if routine.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// check returns true if this member and all others can be reached at their addresses in the member list.
func (m *Responder) check(ctx context.Context) bool {
	listed := m.Settings.PeerURLs()
	if own, found := m.Cluster.Member(m.ID); found {
		listed = own.PeerURLs
	}
	urls := listed
	known := true
	if m.Settings.HasFixedPeerURLs() {
		urls = m.Settings.PeerURLs()
	} else {
		known = m.isSelf(ctx, slices.DeleteFunc(slices.Clone(listed), func(u string) bool { return !m.Settings.ReachesFromOutside(u) }))
	}
	others := m.IsReady() && m.HasLeader() && m.reachesOthers() // without a leader, it may not know all others
	if !known || !others {
		if found := m.search(ctx, listed); !known {
			urls = found
		}
	}
	if len(urls) == 0 {
		return false
	}
	if m.setPeerURLs(urls) {
		m.search(ctx, listed) // the questions tell the others the new address
	}
	if !m.IsReady() {
		return false
	}
	if !identity.Match(urls, listed) && !m.move(ctx, listed, urls) {
		return false
	}
	return others
}

func (m *Responder) reachesOthers() bool {
	return !slices.ContainsFunc(m.Cluster.Members(), func(one membership.Member) bool {
		return one.ID != m.ID && m.Transport.ActiveSince(one.ID).IsZero()
	})
}

// move corrects the addresses of this member in the member list.
func (m *Responder) move(ctx context.Context, before, peerURLs []string) bool {
	clientURLs := m.Settings.ClientURLs()
	u, err := url.Parse(peerURLs[0])
	if err != nil {
		return false
	}
	if !m.Settings.HasFixedClientURLs() {
		clientURLs = config.URLStrings(m.Settings.ClientURLsAt(u.Hostname()))
	}
	err = m.Move(ctx, peerURLs, clientURLs)
	// If the new address is still listed for another member, that member may be waiting for the previous address of this one. So replace it by
	// an address that leads nowhere. The others then find this member like any other that has moved.
	interim := []string{m.urlOf(net.JoinHostPort(identity.Hex(m.ID)+".invalid", u.Port()))}
	if errors.Is(err, membership.ErrPeerURLExists) && !identity.Match(before, interim) {
		err = errors.Join(err, m.Move(ctx, interim, clientURLs))
	}
	if err != nil {
		m.Logger.Warn("cannot correct the addresses of this member in the member list yet", zap.Strings("peer-urls", peerURLs), zap.Error(err))
		return false
	}
	m.Logger.Info("this member has moved, and has corrected its addresses in the member list", zap.Strings("before", before),
		zap.Strings("peer-urls", peerURLs), zap.Strings("client-urls", clientURLs))
	return true
}

// setPeerURLs returns true if the URLs have changed.
func (m *Responder) setPeerURLs(urls []string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if identity.Match(m.mu.peerURLs, urls) {
		return false
	}
	m.mu.peerURLs = urls
	m.Transport.Move(urls)
	return true
}

// isSelf reports whether this process answers at one of the URLs.
func (m *Responder) isSelf(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool {
		a := m.ask(ctx, u, false)
		return a != nil && a.From.Run == m.run
	})
}

// ask returns nil if there is no answer.
func (m *Responder) ask(ctx context.Context, to string, verify bool) *peerpb.JoiningAnswer {
	expected, isPeer := m.peerAt(to)
	if !isPeer && slices.Contains(m.Record.NeverCall, to) {
		return nil
	}
	ctx, cancel := m.Transport.WithTimeout(ctx, reachTimeout, to)
	defer cancel()
	a, err := m.asker.Ask(ctx, to, &peerpb.JoiningQuestion{From: m.describe(), Verify: verify, Expected: expected.Name})
	if err != nil {
		return nil
	}
	if !verify && m.isSucceededBy(a) {
		m.SuspectSuccessor()
	}
	saysRemoved := m.isSameCluster(a) && refusal.Of(a) == refusal.Removed
	if !verify && (saysRemoved || m.Settings.Joins() && m.isLeftBehindBy(a)) {
		// The members that this one knows may have been replaced, so that nobody else tells it.
		m.SuspectRemoval()
	}
	return a
}

// askAll asks the URLs that are not in answers yet, all at the same time, and adds the results.
func (m *Responder) askAll(ctx context.Context, urls []string, verify bool, answers map[string]*peerpb.JoiningAnswer) {
	urls = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(urls))), func(u string) bool { _, asked := answers[u]; return asked })
	results := make([]*peerpb.JoiningAnswer, len(urls))
	var asking sync.WaitGroup
	for i, u := range urls {
		asking.Go(func() { results[i] = m.ask(ctx, u, verify) })
	}
	asking.Wait()
	for i, u := range urls {
		answers[u] = results[i]
	}
}

// askEverybody asks all known addresses who answers there, and then the addresses that these members know. It returns the answers by URL.
func (m *Responder) askEverybody(ctx context.Context, verify bool) map[string]*peerpb.JoiningAnswer {
	urls := m.Successors().URLs()
	if _, isListed := m.Cluster.Member(m.ID); !isListed { // its member list is older than its admission
		urls = append(urls, m.Founding.Contacts...)
	}
	if machines, err := m.Settings.Machines(); err == nil {
		for _, machine := range machines {
			urls = append(urls, m.urlOf(machine))
		}
	}
	for _, one := range m.Cluster.Members() {
		if one.ID != m.ID {
			urls = append(urls, one.PeerURLs...)
		}
	}
	answers := map[string]*peerpb.JoiningAnswer{}
	m.askAll(ctx, urls, verify, answers)
	urls = nil
	for _, a := range answers {
		for _, one := range a.GetMembers() {
			if one.ID != m.ID {
				urls = append(urls, one.PeerURLs...)
			}
		}
	}
	m.askAll(ctx, urls, verify, answers)
	return answers
}

// search tells the transport where the other members are. It returns the URL at which this member reaches itself, or nil if it finds none.
func (m *Responder) search(ctx context.Context, listed []string) (own []string) {
	answers := m.askEverybody(ctx, false)
	host := ""
	for _, u := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[u]; {
		case a == nil:
		case a.From.Run == m.run:
			own = []string{u}
		case m.isSameCluster(a):
			m.Transport.Hint(a.From.MemberId, []string{u})
			host = a.YourHost
		}
	}
	if own != nil || host == "" {
		return own
	}
	at, err := url.Parse(listed[0])
	if err != nil {
		return nil
	}
	for _, port := range []string{at.Port(), m.Settings.ListenPeerURLs[0].Port()} { // they differ behind a NAT, and after a change of the flags
		seen := m.urlOf(net.JoinHostPort(host, port))
		if m.isSelf(ctx, []string{seen}) {
			return []string{seen}
		}
	}
	return nil
}

func (m *Responder) urlOf(machine string) string {
	return (&url.URL{Scheme: m.Settings.PeerScheme(), Host: machine}).String()
}
