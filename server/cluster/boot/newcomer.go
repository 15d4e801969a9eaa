package boot

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
	"github.com/upkeep-kv/upkeep/server/config"
)

// newcomer is a machine without data that was started with --join. It asks the machines in the list until it can join their cluster, or
// found one with them; see package joining. The result is a log, from which the member then starts.
type newcomer struct {
	cfg     *config.Config
	dir     Dir
	disk    Disk
	network network
	logger  *zap.Logger

	run     string // random ID of this process
	secret  joining.Secret
	machine *joining.Machine
	asker   joining.Asker
	ready   func(context.Context) error // returns the reason if no cluster may be founded now
	report  report
	began   time.Time // when this machine began to listen
	callers callers

	mu struct {
		sync.Mutex
		self joining.Founder // without PeerURLs until the machine has reached itself
		list []string        // the entries of --join, as of the last round
		host string          // the host from which the connections of this machine come, according to others
		// reached contains the processes that have answered in the last round.
		reached map[string]bool
	}
	// arrived has capacity 1. It is sent to when a machine that this one has not reached asks a question.
	arrived chan struct{}
}

// shortestAskInterval is the first pause between two rounds. Machines that start at the same time found their cluster after a few of them.
const shortestAskInterval = 4 * time.Millisecond

// longestAskInterval is the longest pause between two rounds. A machine that has just started asks the others, which then begin their next
// round at once.
const longestAskInterval = 10 * time.Second

const (
	// firstReport is how long a machine waits before the log says why. Machines that start at the same time need less.
	firstReport = time.Second
	// reportInterval is the minimum time between two of these messages.
	reportInterval = 5 * time.Second
)

// Join writes the log of a machine that has no data: it founds a cluster together with the other machines in --join, or joins theirs. It
// blocks until this is possible. The function mayFound returns an error if no cluster may be founded, for example because there are backups
// of an earlier one. With --found-from, Join returns a RestoreError on one of the machines instead of founding a cluster.
func Join(ctx context.Context, o Options, listen Listen, mayFound func(context.Context) error) error {
	b := New(o)
	defer b.names.Close()
	if err := b.CheckDirectory(); err != nil {
		return err
	}
	secret, err := joining.ReadSecret(o.Config.JoinTokenFile)
	if err != nil {
		return err
	}
	ports, err := listen()
	if err != nil {
		return err
	}
	if err := b.dir.Prepare(b.Logger); err != nil {
		return err
	}
	lock, err := b.dir.lockWAL()
	if err != nil {
		return err
	}
	defer lock.Close()
	state, err := b.dir.ReadFounding(b.Disk.Files())
	if err != nil {
		return err
	}
	n := &newcomer{
		cfg: b.Config, dir: b.dir, disk: b.Disk, network: b.network(), logger: b.Logger,
		run: rand.Text(), secret: secret, ready: mayFound,
		report: report{next: time.Now().Add(firstReport)}, arrived: make(chan struct{}, 1),
	}
	save := func(s joining.FoundingState) error { return b.dir.writeFounding(b.Disk.Files(), s) }
	n.machine, err = joining.OpenMachine(state, save)
	if err != nil {
		return err
	}
	n.mu.self.ID = n.machine.ID()
	probe, err := n.network.newProbe(b.clusterID)
	if err != nil {
		return err
	}
	defer probe.Close()
	n.asker = joining.Asker{Transport: probe, Secret: secret}
	stop := n.network.serveQuestions(ports, n.asker, n.answer, &n.callers)
	defer stop()
	n.began = time.Now()
	for interval := shortestAskInterval; ; interval = min(2*interval, longestAskInterval) {
		done, waits, err := n.round(ctx)
		if err != nil || done {
			return err
		}
		if !waits {
			interval = min(interval, askInterval)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		case <-n.arrived:
			interval = shortestAskInterval / 2
			if err := routine.Sleep(ctx, shortestAskInterval); err != nil { // the new machine has to ask all others first
				return err
			}
		}
	}
}

// meet is called when a machine asks this one. If this machine has not reached it, it may have just started, or its name may have been
// unknown until now.
func (n *newcomer) meet(run string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.mu.reached[run] && run != n.run {
		routine.Signal(n.arrived)
	}
}

func (n *newcomer) answer(_ context.Context, _ string, q *peerpb.JoiningQuestion) *peerpb.JoiningAnswer {
	n.meet(q.From.Run)
	a := &peerpb.JoiningAnswer{From: n.describe()}
	if q.Confirm != nil {
		if err := n.machine.Confirm(joining.ToSet(q.Confirm)); err != nil {
			a.Refusal = err.Error()
		}
		// An earlier start without the flag may have stored the set.
		if n.cfg.FoundFrom != "" {
			a.Refusal = "it was started with --found-from: start all machines with the same flags"
		}
	}
	if q.Admit {
		a.Refusal = "this machine belongs to no cluster"
	}
	return a
}

func (n *newcomer) describe() *peerpb.JoiningMachine {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &peerpb.JoiningMachine{
		Run: n.run, Disk: n.mu.self.ID, Name: n.mu.self.Name, PeerUrls: n.mu.self.PeerURLs,
		List: n.mu.list, Founders: uint32(n.cfg.Founders),
	}
}

// round asks all machines once, and does what follows from their answers. done means that the log is written. waits means that another
// machine or an operator has to do something first.
func (n *newcomer) round(ctx context.Context) (done, waits bool, err error) {
	list, err := n.cfg.Machines()
	if err != nil {
		n.report.wait(n.logger, nil, []string{err.Error()})
		return false, true, nil // --join is a file, which may be corrected
	}
	n.mu.Lock()
	n.mu.list = list
	n.mu.Unlock()
	addresses, problems := n.network.resolve(ctx, list)
	addresses = n.callers.addTo(addresses)
	answers := n.askAll(ctx, addresses)
	if ctx.Err() != nil {
		return false, false, ctx.Err()
	}
	self := joining.Self{Run: n.run, ID: n.machine.ID(), List: list, Founders: n.cfg.Founders}
	d := self.Decide(answers)
	if d.Action == joining.Found && time.Since(n.began) < n.callDelay(list) {
		return false, false, nil // a member that knows this machine may be about to call it
	}
	if d.Action == joining.Found {
		d.Problems = append(d.Problems, problems...)
		if reason := cmp.Or(n.dir.checkNothingAside(), n.ready(ctx)); reason != nil {
			d.Problems = append(d.Problems, reason.Error())
		}
		if len(d.Problems) > 0 {
			d.Action = joining.Wait
		}
	}
	var reason error
	switch d.Action {
	case joining.Wait:
		n.report.wait(n.logger, missing(answers), d.Problems)
		return false, true, nil
	case joining.Join:
		done, reason = n.join(ctx, addresses, d.Through)
	case joining.Follow:
		return true, false, n.machine.Follow(d.Set, n.found)
	case joining.Found:
		if n.cfg.FoundFrom != "" {
			done, reason = n.chooseRestorer(d.Set)
			break
		}
		done, reason = n.foundTogether(ctx, addresses, d.Set)
	}
	if done {
		return true, false, reason
	}
	n.report.wait(n.logger, nil, []string{reason.Error()})
	return false, false, nil
}

// askAll asks all addresses at the same time.
func (n *newcomer) askAll(ctx context.Context, addresses []address) []joining.Answer {
	answers := make([]joining.Answer, len(addresses))
	var asking sync.WaitGroup
	for i, a := range addresses {
		asking.Go(func() { answers[i] = n.ask(ctx, a) })
	}
	asking.Wait()
	reached := map[string]bool{}
	for i, a := range answers {
		reached[a.Run] = true
		if a.Run == n.run {
			n.meetSelf(addresses[i])
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.reached = reached
	return answers
}

func (n *newcomer) ask(ctx context.Context, to address) joining.Answer {
	result := joining.Answer{Entry: to.entry, Err: to.err, Caller: to.unlisted}
	if to.err != nil {
		return result
	}
	ctx, cancel := n.asker.Transport.WithTimeout(ctx, peers.ReachTimeout, to.url)
	defer cancel()
	a, err := n.asker.Ask(ctx, to.url, &peerpb.JoiningQuestion{From: n.describe()})
	if err != nil && slices.Contains(n.cfg.PeerURLs(), to.url) { // this machine, which cannot reach itself at its public address
		a, err = &peerpb.JoiningAnswer{From: n.describe()}, nil
	}
	if err != nil {
		result.Err, result.Stranger = err, errors.Is(err, joining.ErrOtherSecret) || errors.Is(err, joining.ErrForeign)
		return result
	}
	if a.YourHost != "" && a.From.Run != n.run {
		n.mu.Lock()
		n.mu.host = a.YourHost
		n.mu.Unlock()
	}
	result.Run = a.From.Run
	result.Founder = joining.ToFounder(a.From)
	result.List = a.From.List
	result.Founders = int(a.From.Founders)
	result.Cluster = a.From.ClusterId
	result.Lineage = a.From.Lineage
	result.HasLeader = a.From.HasLeader
	result.LostLog = a.From.ClusterId != 0 && a.From.MemberId == 0
	if !to.unlisted || a.From.HasLeader { // otherwise, the machines in the list may have agreed on other founders since then
		result.Founded = joining.ToSet(a.Founded)
	}
	return result
}

// meetSelf is called when this machine has reached itself. So this is the address at which others reach it.
func (n *newcomer) meetSelf(at address) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.mu.self.PeerURLs) > 0 {
		return
	}
	n.mu.self.PeerURLs, n.mu.self.Name = n.cfg.PeerURLs(), n.cfg.Name
	if len(n.mu.self.PeerURLs) == 0 {
		n.mu.self.PeerURLs = []string{at.url}
	}
	if n.mu.self.Name == "" {
		n.mu.self.Name = config.MachineName(at.entry, n.mu.list)
	}
}

// foundTogether founds a cluster if all founders have found the same set. Otherwise it returns false, and the reason.
func (n *newcomer) foundTogether(ctx context.Context, addresses []address, set joining.Set) (done bool, reason error) {
	if err := n.machine.Collect(set); err != nil {
		return true, err
	}
	for _, to := range addresses {
		if to.unlisted {
			continue
		}
		once, cancel := n.asker.Transport.WithTimeout(ctx, peers.ReachTimeout, to.url)
		a, err := n.asker.Ask(once, to.url, &peerpb.JoiningQuestion{From: n.describe(), Confirm: joining.FromSet(set)})
		cancel()
		switch {
		case err != nil && slices.Contains(n.cfg.PeerURLs(), to.url): // this machine
		case err != nil:
			return false, fmt.Errorf("%s no longer answers: %w", to.entry, err)
		case a.Refusal != "":
			return false, fmt.Errorf("%s does not agree yet: %s", to.entry, a.Refusal)
		case a.From.ClusterId != 0:
			return false, fmt.Errorf("%s has already started", to.entry)
		}
	}
	return true, n.machine.Found(n.found)
}

// RestoreError means that no machine has data, and that this one has to restore --found-from, as the only member of a new cluster.
type RestoreError struct{ Self config.InitialMember }

func (*RestoreError) Error() string { return "this machine has to restore --found-from" }

// chooseRestorer returns a RestoreError on the machine with the first peer URL. Otherwise it returns false, and the reason to wait.
//
// The choice does not depend on the IDs of the disks, so all machines make the same one, whenever they ask. The chosen machine does not answer
// while it restores, and afterwards it answers as a member. So the others cannot found a second cluster.
func (n *newcomer) chooseRestorer(set joining.Set) (done bool, reason error) {
	first := slices.MinFunc(set, func(a, b joining.Founder) int { return slices.Compare(a.PeerURLs, b.PeerURLs) })
	if first.ID != n.machine.ID() {
		return false, fmt.Errorf("%s restores --found-from first", first.Name)
	}
	return true, &RestoreError{config.InitialMember{Name: first.Name, PeerURLs: first.PeerURLs}}
}

// found writes the log of a founder.
func (n *newcomer) found(set joining.Set) error { // called by n.machine, which is locked
	own := *n.cfg // a copy, because other machines still ask this one
	own.InitialCluster = nil
	own.InitialClusterToken = set.Token()
	for _, f := range set {
		own.InitialCluster = append(own.InitialCluster, config.InitialMember{Name: f.Name, PeerURLs: f.PeerURLs})
	}
	own.Name = set.Find(n.mu.self.ID).Name
	_, _, err := n.dir.foundCluster(n.disk.Files(), &own, n.logger)
	return err
}

// join asks members to add this machine to their cluster, until one of them does so. Otherwise it returns false, and the reason.
func (n *newcomer) join(ctx context.Context, addresses []address, through []string) (done bool, reason error) {
	self, err := n.ownAddress()
	if err != nil {
		return false, err
	}
	var errs []error
	for _, to := range addresses {
		if !slices.Contains(through, to.entry) {
			continue
		}
		once, cancel := context.WithTimeout(ctx, n.cfg.RequestTimeout())
		from := n.describe()
		from.PeerUrls = self.PeerURLs
		a, err := n.asker.Ask(once, to.url, &peerpb.JoiningQuestion{From: from, Admit: true})
		cancel()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", to.entry, err))
			continue
		}
		if a.WasVoter { // before it lost its data
			if err := n.dir.WriteNote(n.disk.Files(), Note{Promote: true}); err != nil {
				return true, err
			}
		}
		switch {
		case a.Refusal != "" || a.YourId == 0:
			errs = append(errs, fmt.Errorf("%s does not add this machine to its cluster: %s", to.entry, a.Refusal))
		default:
			return true, n.joinAfter(a, self)
		}
	}
	return false, errors.Join(errs...)
}

// ownAddress returns this machine with the URLs at which others reach it, and with its name.
func (n *newcomer) ownAddress() (joining.Founder, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	self := n.mu.self
	if len(self.PeerURLs) > 0 {
		return self, nil
	}
	self.PeerURLs, self.Name = n.cfg.PeerURLs(), n.cfg.Name
	if len(self.PeerURLs) == 0 {
		if n.mu.host == "" {
			return self, errors.New("the address of this machine is unknown: set --initial-advertise-peer-urls")
		}
		port := n.cfg.ListenPeerURLs[0].Port()
		self.PeerURLs = []string{(&url.URL{Scheme: n.cfg.PeerScheme(), Host: net.JoinHostPort(n.mu.host, port)}).String()}
	}
	if self.Name == "" {
		self.Name, _ = os.Hostname()
	}
	return self, nil
}

// joinAfter writes the empty log of this machine, after a member has added it to the cluster.
func (n *newcomer) joinAfter(a *peerpb.JoiningAnswer, self joining.Founder) error {
	if n.cfg.Name == "" {
		self.Name = unusedName(self, a.YourId, a.Members)
	}
	var contacts []string
	for _, m := range a.Members {
		if m.ID != a.YourId {
			contacts = append(contacts, m.PeerURLs...)
		}
	}
	return n.machine.Join(self.Name, self.PeerURLs, contacts, func() error {
		clusterID := a.From.ClusterId
		n.logger.Info("joining a cluster", zap.String("cluster-id", identity.Hex(clusterID)), localMember(a.YourId),
			zap.String("name", self.Name), zap.Strings("peer-urls", self.PeerURLs))
		if err := n.dir.dropAside(n.disk); err != nil {
			n.logger.Warn("cannot delete old data that was set aside", zap.Error(err))
		}
		record := lineage.Record{Cluster: clusterID, Lineage: a.From.Lineage}
		if err := record.Write(n.disk.Files(), n.dir.Snap); err != nil {
			return err
		}
		return n.dir.createLog(n.disk.Files(), a.YourId, clusterID, nil)
	})
}

// unusedName returns the name of a new member. If another member has the same host name, the address is appended.
func unusedName(self joining.Founder, id uint64, members []*pb.Member) string {
	if !slices.ContainsFunc(members, func(m *pb.Member) bool { return m.ID != id && m.Name == self.Name }) && self.Name != "" {
		return self.Name
	}
	u, err := url.Parse(self.PeerURLs[0])
	if err != nil {
		return self.Name
	}
	return strings.TrimPrefix(self.Name+"-"+strings.ReplaceAll(u.Host, ":", "-"), "-")
}

// missing returns the entries that have not answered, with the reasons.
func missing(answers []joining.Answer) (texts []string) {
	for _, a := range answers {
		if a.Err != nil && !(a.Caller && a.Stranger) {
			texts = append(texts, fmt.Sprintf("%s (%v)", a.Entry, a.Err))
		}
	}
	return texts
}

// report logs why a machine waits, at most once every reportInterval.
type report struct{ next time.Time }

func (r *report) wait(logger *zap.Logger, missing, problems []string) {
	now := time.Now()
	if now.Before(r.next) {
		return
	}
	r.next = now.Add(reportInterval)
	if len(problems) > 0 {
		logger.Warn("cannot bootstrap or join a cluster yet",
			zap.Strings("reasons", problems), zap.Strings("missing", missing))
		return
	}
	logger.Info("waiting for the other machines in --join. A missing one may have the data of the cluster. "+
		"To bootstrap a cluster without it, start the others with a list that does not contain it",
		zap.Strings("missing", missing))
}
