package server

import (
	"context"
	"fmt"
	"net"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/writers"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/auth"
	"github.com/upkeep-kv/upkeep/server/backups"
	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/httpapi"
	"github.com/upkeep-kv/upkeep/server/inspect"
	"github.com/upkeep-kv/upkeep/server/internal/intake"
	"github.com/upkeep-kv/upkeep/server/internal/joining"
	"github.com/upkeep-kv/upkeep/server/internal/like"
	"github.com/upkeep-kv/upkeep/server/internal/lineage"
	"github.com/upkeep-kv/upkeep/server/internal/statefulset"
	"github.com/upkeep-kv/upkeep/server/internal/usersfile"
	"github.com/upkeep-kv/upkeep/server/listen"
	"github.com/upkeep-kv/upkeep/server/maintainer"
	"github.com/upkeep-kv/upkeep/server/membership"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/peers"
	"github.com/upkeep-kv/upkeep/server/proposal"
	"github.com/upkeep-kv/upkeep/server/replica"
	"github.com/upkeep-kv/upkeep/server/selfcheck"
	"github.com/upkeep-kv/upkeep/server/tracing"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Options are the options of Start that are not part of the configuration. The zero value uses the real network and the real disk.
type Options struct {
	Logger *zap.Logger
	// Listen opens a listener for one of the configured URLs. If nil, the member listens on the network.
	Listen func(network, address string) (net.Listener, error)
	// Dial connects to a peer's address, which is host:port or unix:path. If nil, the member dials the network.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	Disk Disk
	// Resolver looks up SRV records and addresses for --discovery-srv. If nil, the system's resolver is used.
	Resolver *net.Resolver
	// Changed, if not nil, is called after the applied index, the committed database or the leader has changed. It is called from several
	// goroutines, possibly concurrently, and must not block.
	Changed func()
	// Working, if not nil, is called when a maintenance task starts on this member, with the kind of the task and true. When the task ends,
	// it is called with "" and false.
	Working func(kind string, working bool)
	// Copied, if set, is called after each piece of a defragmentation, with the number of bytes that are done and their total. The
	// defragmentation waits for it, so it can simulate the time that a copy takes.
	Copied func(done, total int64)
	// Sent, if set, is called with the messages of raft that this member is about to send. It must not change them or block.
	Sent func(messages []*raftpb.Message)
	// Event, if set, is called with each step of raft on this member, and with each commit of its database. It is called from several
	// goroutines and must not block.
	Event func(raftnode.Event)
	// Transport, if set, wraps the transport t. Raft uses the returned transport, which can record, delay and drop messages.
	Transport func(t raftnode.Transport) raftnode.Transport
	// NewTicker, if not nil, returns a channel that delivers a tick once per interval. Raft counts these ticks to measure its heartbeat
	// interval and its election timeout. If nil, the system's clock is used.
	NewTicker func(interval time.Duration) (ticks <-chan time.Time, stop func())
	// Clock returns the current time for maintenance, and for checking the validity of certificates and JWTs. Maintenance records this
	// time, and compares it with the times that other members have recorded. If nil, the system's clock is used.
	Clock   func() time.Time
	Clients Clients

	statefulSet *statefulset.Set // set by startJoined
	spent       lineage.Spent    // set by decideForcing
}

// Clients are constructors of clients for other services. They are passed as functions so that only programs that need them link the
// client libraries, which together make up a seventh of the server's binary.
type Clients struct {
	// OpenBackups opens the backup store at a location. If nil, only directories are supported. See snapshot/backup/s3.
	OpenBackups func(location string) (backup.Store, error)
	// OpenTracer connects to a trace collector. If nil, --enable-distributed-tracing is refused. See server/tracing/otlp.
	OpenTracer func(tracing.Config) (tracing.Tracer, error)
}

// Server is one running member. Its fields are in the order in which they are initialized.
//
// Invariants:
//
//   - newServer and open set the fields; afterwards they are only read. Mutable state is inside the parts, which document how it is
//     guarded.
//   - If open fails, the parts that it did not reach keep their zero values. close runs once and closes the parts in roughly the reverse
//     order.
type Server struct {
	cfg       settings
	logger    *zap.Logger
	metrics   *metrics.Metrics
	observers *observers // callbacks through which the parts report events
	life      *lifetime  // whether the member is ready or stopping
	clock     func() time.Time
	// raftTransport wraps the transport for raft. It is Options.raftTransport.
	raftTransport func(raftnode.Transport) raftnode.Transport
	killed        atomic.Bool // set by Kill before it stops the member; the database is then closed without a last commit

	// The data directory.
	dir       boot.Dir
	disk      Disk
	boot      *boot.Boot // holds the directory lock and the database; closed last
	notes     notes      // a note that this process may leave for the next start
	snapFiles snapFiles
	images    *peers.Images // database images received from other members

	// The network.
	certificates listen.Certificates
	listeners    listen.Listeners
	endpoints    endpoints // the servers on these ports

	// The member's identity, from the data directory or from the flags, and the checks that this process may use it.
	id, clusterID uint64
	lineage       lineage.Record // as of the start
	lineageOwed   bool           // the disk had no room for this record
	selfCheck     *selfcheck.Checker

	// The replicated state, and the log through which it changes.
	tokens    auth.Tokens
	replica   replica.State
	transport *transport.Transport // connections to the other members
	node      *raftnode.Node
	log       proposal.Log

	// The services on top of the log and the state.
	budget      *budget.Budget
	requests    *budget.Budget // memory for large requests until they are answered
	admission   admission      // enforces the quota
	writers     *writers.Table // counts the writes of each client
	leadership  *membership.Leadership
	leases      leases
	members     membership.Changer
	votes       membership.Votes
	publication membership.Publication
	maintainer  *maintainer.Maintainer
	joining     *joining.Member
	pods        pods
	like        *like.Etcd // nil without --like=etcd
}

// newServer returns a server whose parts are not open yet.
func newServer(cfg *config.Config, opts Options) *Server {
	s := &Server{cfg: settings{cfg, opts.Clients}, dir: boot.NewDir(cfg), disk: opts.Disk, clock: opts.Clock, raftTransport: opts.raftTransport}
	if s.clock == nil {
		s.clock = time.Now
	}
	s.certificates.Now = s.clock
	o := bootOptions(cfg, opts, &s.certificates)
	s.logger = o.Logger
	s.pods.set, s.pods.logger = opts.statefulSet, s.logger
	s.life = newLifetime(s.logger, s.close)
	s.metrics = metrics.New(prometheus.NewRegistry(), cfg.ExtensiveMetrics)
	s.admission = admission{
		disk:   quota.NewDiskSpace(s.dir.Snap, cfg.WALDir, s.disk.Free, s.logger),
		alone:  func() bool { return len(s.replica.Cluster.ConfState().GetVoters()) == 1 },
		limit:  quota.Limit{MaxBytes: cfg.QuotaBackendBytes, Size: func() int64 { return s.replica.Backend.QuotaBytes() }},
		exceed: make(chan struct{}, 1), full: make(chan struct{}, 1), raising: make(chan struct{}, 1),
	}
	s.observers = newObservers(s.metrics, pace.New(cfg.OwnProcess), s.logger, opts, s.admission.grown)
	s.observers.everyCommit = s.cfg.likeEtcd()
	s.writers = writers.New(inspect.FirstPart)
	s.budget, s.requests = budget.New(budget.OfProcess()), budget.New(budget.OfProcess()/requestShare)
	s.replica.Changed = replica.NewChanges()
	o.Database = s.cfg.database(s.disk, s.observers)
	o.Database.BatchBytes = s.batchBytes()
	o.LogWritten, o.LogSynced = s.observers.logWritten, s.observers.logSynced
	s.boot = boot.New(o)
	s.notes = notes{s.dir, s.disk.Files(), s.logger}
	s.images = peers.NewImages(s.dir.Snap, s.disk.Files(), cfg.RequestTimeout(), s.life.stopping, s.logger)
	return s
}

// open opens the parts, each after the ones it depends on. If it returns an error, the caller closes the parts that are open.
func (s *Server) open(ctx context.Context, opts Options) error {
	if err := s.check(); err != nil {
		return err
	}
	if opts.Listen == nil { // connections of a custom listener use no file descriptors
		s.listeners.Clients.Limit(metrics.DescriptorLimit(), s.logger)
	}
	// Lock the directory first. The ports may still belong to a previous process that is just exiting. With --socket-reuse-port, this process
	// would also receive connections for a member that runs from the same directory.
	if err := s.boot.Lock(); err != nil {
		return err
	}
	// Open the ports before the data directory, which may take long to read. Connections that arrive in the meantime wait. If they were
	// refused, gRPC clients would try again only after a second or more.
	if err := s.listeners.Open(s.cfg.Config, opts.Listen); err != nil {
		return err
	}
	if err := s.boot.CheckDirectory(); err != nil {
		return err
	}
	// The steps above only check. The steps below write files.
	if err := s.dir.Prepare(s.logger); err != nil {
		return err
	}
	if err := s.certificates.SelfSign(s.cfg.Config, s.logger); err != nil {
		return err
	}
	s.listeners.Secure(s.certificates, s.logger)
	o, err := s.boot.Open(ctx)
	if err != nil {
		return err
	}
	defer func() {
		if s.node == nil {
			_ = o.WAL.Close() // once started, the node closes it
		}
	}()
	if err := s.loadReplica(o); err != nil {
		return s.dir.Unusable(err)
	}
	s.metrics.Identify(metrics.Identity{MemberID: s.id, Version: APIVersion, Gates: s.cfg.gates()})
	if err := o.ForceNewCluster(s.replica.Cluster.Members(), s.logger); err != nil {
		return err
	}
	if s.lineage, err = s.openLineage(o, opts.spent); err != nil {
		return err
	}
	s.selfCheck = s.newSelfCheck(o)
	if err := s.startNode(o, opts.NewTicker); err != nil {
		return err
	}
	s.openServices()
	s.openLike(o)
	if err := s.openJoining(); err != nil {
		return err
	}
	s.observeLevels()
	if err := s.serve(); err != nil {
		return err
	}
	s.startLoops()
	return nil
}

// check returns an error if the member cannot run with its flags and certificates. It changes nothing.
func (s *Server) check() (err error) {
	if err := s.boot.CheckFlags(); err != nil {
		return err
	}
	if to := s.cfg.Upkeep.BackupTo; to != "" { // only the syntax is checked here; the first backup shows whether the destination works
		if err := backups.CheckDestination(to, s.cfg.OpenBackups); err != nil {
			return fmt.Errorf("--upkeep-backup-to: %w", err)
		}
	}
	if s.tokens, err = s.cfg.parseTokens(); err != nil {
		return err
	}
	s.tokens.Now = s.clock
	return s.certificates.Open(s.cfg.Config, s.logger)
}

// loadReplica takes over the parts that boot has opened, and loads the replicated state from the database. An error means that the
// database is damaged.
func (s *Server) loadReplica(o *boot.Opened) error {
	s.cfg, s.id, s.clusterID, s.replica.Backend = settings{o.Config, s.cfg.Clients}, o.ID, o.ClusterID, o.Backend
	err := s.replica.Load(replica.Config{
		MemberID: s.id, ClusterID: s.clusterID, MaxLearners: s.cfg.MaxLearners,
		Store: s.cfg.store(s.observers, s.disk, s.dir), Leases: s.cfg.leases(s.observers), Auth: auth.Config{
			Tokens: s.tokens, SimpleTTL: time.Duration(s.cfg.AuthTokenTTLSeconds) * time.Second, BcryptCost: int(s.cfg.BcryptCost),
			// These functions are called only while a request is served, so s.node is already set.
			Applied: func() uint64 { return s.node.AppliedIndex() },
			CatchUp: func(ctx context.Context) error { return s.node.LinearizableRead(ctx) },
			Logger:  s.logger,
		},
		Watches: s.watches(),
		Apply: apply.Config{
			Logger: s.logger, MembershipChanged: s.membershipChanged, Staged: s.images.Staged, AppliedElsewhere: s.appliedElsewhere,
		},
		Metrics: s.metrics, Logger: s.logger, WarnApply: s.cfg.WarningApplyDuration,
	})
	if err != nil {
		return err
	}
	s.admission.disk.Open(o.Backend, s.replica.Alarms.Raised(noSpaceOf(s.id)))
	s.snapFiles = snapFiles{
		fs: s.disk.Files(), dir: s.dir.Snap, keep: int(s.cfg.MaxSnapshots), cluster: s.replica.Cluster, images: s.images,
		schedule: s.replica.Schedule, ready: s.life.ready, metrics: s.metrics, logger: s.logger,
	}
	return nil
}

func (s *Server) watches() watch.Config {
	c := watch.Config{Logger: s.logger, ProgressInterval: s.cfg.WatchProgressNotifyInterval, Memory: s.budget, TotalBytes: s.watchBytes()}
	if s.cfg.likeEtcd() {
		return like.Watches(c)
	}
	return c
}

// newSelfCheck returns the Checker that determines whether this process may act under the member's ID. Call it after the log has been read.
func (s *Server) newSelfCheck(o *boot.Opened) *selfcheck.Checker {
	c := selfcheck.Config{
		ID: s.id, ClusterID: s.clusterID, Dir: s.dir, Restarted: o.Restarted, LogEnd: o.End(), RebuildFromPeers: s.cfg.RebuildFromPeers,
		PeerURLs: s.cfg.PeerURLs(), Contacts: o.Contacts, Cluster: s.replica.Cluster, Logger: s.logger,
		Note: s.notes.leave, IsReady: s.life.isReady, Fail: s.life.fail, Removed: s.removedByOthers,
		Joins: s.cfg.Joins(), StaysOut: staysOut(s.cfg.Config), KnownLineage: s.lineage.Lineage, HasData: s.replica.Store.Revision() > 1,
	}
	if known := s.replica.Cluster.Members(); len(known) > 0 {
		c.Contacts = known
	}
	return selfcheck.New(c)
}

// openServices opens the services on top of the log: leadership, leases, membership and maintenance.
func (s *Server) openServices() {
	r := &s.replica
	s.log = proposal.Log{Node: s.node, Auth: r.Auth, Cluster: r.Cluster, Alarms: r.Alarms, Metrics: s.metrics}
	s.leadership = &membership.Leadership{
		ID: s.id, Node: s.node, Transport: s.transport, Cluster: r.Cluster, Stopping: s.life.stopping, Logger: s.logger,
		Heartbeat: s.cfg.HeartbeatInterval, ElectionTimeout: s.cfg.ElectionTimeout, RequestTimeout: s.cfg.RequestTimeout(),
	}
	s.leases = leases{
		lessor: r.Lessor, store: r.Store, node: s.node, log: s.log, leadership: s.leadership, metrics: s.metrics, logger: s.logger,
	}
	s.members = membership.Changer{
		ID: s.id, Cluster: r.Cluster, Node: s.node, Transport: s.transport, Leadership: s.leadership,
		Strict: s.cfg.StrictReconfigCheck, Metrics: s.metrics,
	}
	s.pods.members = s.members
	s.publication = membership.Publication{
		ID: s.id, Name: s.cfg.Name, ClientURLs: s.cfg.ClientURLs(), PlainLog: s.cfg.PlainLog, Joined: s.cfg.Joins(),
		Node: s.node, Store: r.Store, Cluster: r.Cluster, Log: s.log, Reached: s.reached,
		Replaced: r.Changed.State, PlainMembers: r.Changed.PlainMembers, Ready: s.life.ready, Logger: s.logger,
		Moved: &atomic.Pointer[[]string]{},
	}
	s.maintainer = maintainer.Open(s.maintained())
}

// reached is called with the position of the last entry in this member's log, before the member publishes this position.
func (s *Server) reached(p raftnode.Position) {
	s.selfCheck.Reached(p)
	if event := s.observers.event; event != nil {
		event(raftnode.Event{Kind: raftnode.Published, Index: p.Index, Term: p.Term})
	}
}

// maintained returns the parts of this member that package maintainer needs.
func (s *Server) maintained() maintainer.Member {
	o := s.observers
	return maintainer.Member{
		ID: s.id, ClusterID: s.clusterID, Config: s.cfg.Config, Dir: s.dir, Disk: s.disk, Clock: s.clock,
		State: &s.replica, Node: s.node, Transport: s.transport, Images: s.images,
		Log: s.log, Leadership: s.leadership, Members: s.members, Votes: &s.votes, Publication: s.publication, Limit: s.admission.limit, Space: s.admission.disk,
		Writers: s.writers, WantedVoters: s.pods.wantedVoters(), Rival: s.rival, Compactor: s.cfg.compactor(),
		UntilStopping: s.life.untilStopping, Stopping: s.life.stopping,
		SecureClient: s.certificates.SecureClient, OpenBackups: s.cfg.OpenBackups,
		Observer: maintainer.Observer{Tasks: o.tasks(), TasksOfOthers: o.tasksOfOthers(), Backups: o.backups(), Copied: o.copied},
		Jobs:     o.jobs, Pace: o.governor, Metrics: s.metrics, Logger: s.logger,
	}
}

// serve creates all servers, and starts to serve peers.
func (s *Server) serve() error {
	s.transport.Attach(s.node, s.peerService())
	s.endpoints = endpoints{
		cfg: s.cfg, listeners: &s.listeners, node: s.node, life: s.life, logger: s.logger, http: s.httpConfig(), like: s.like,
		requests: intake.From(largeRequests{s.requests}), version: httpapi.PeerHandler(httpapi.Config{State: peerState{s.httpState()}}), etcd: s.transport.EtcdHandler(),
	}
	forPeers := s.transport.NewServer()
	peerpb.RegisterTokensServer(forPeers, s.tokenUses())
	peerpb.RegisterJoiningServer(forPeers, s.joining.Service())
	if err := s.endpoints.open(s.rpcDeps(), forPeers, s.metrics); err != nil {
		return err
	}
	s.endpoints.servePeers()
	return nil
}

// startLoops starts the member's background goroutines. They end when stopping is closed, and Close joins them.
func (s *Server) startLoops() {
	version := membership.Version{
		ID: s.id, Node: s.node, Cluster: s.replica.Cluster, Log: s.log, Transport: s.transport, API: APIVersion, Newest: ClusterVersion,
		Changed: s.replica.Changed.Version, CheckTime: s.cfg.DowngradeCheckTime, Logger: s.logger,
	}
	full := quotaAlarm{
		noSpace: noSpace{s.admission, s.id, s.log, s.logger}, leadership: s.leadership, spares: s.maintainer.SparesDisk,
	}
	failures := watchdog{
		id: s.id, dir: s.dir, notes: s.notes, node: s.node, backend: s.replica.Backend, life: s.life,
		leaves: func() bool { return s.replica.Cluster.HasLeft(s.id) || s.pods.leaving.Load() }, cfg: s.cfg.Config, selfCheck: s.selfCheck,
	}
	s.life.run(
		s.join, s.publication.Renew, s.selfCheck.FindDuplicate, version.Follow,
		s.leases.followLeadership, s.leases.revokeExpired, s.leases.checkpointLeases,
		full.run, full.watchDisk, s.followMemory, s.snapFiles.purge, failures.watchNode, failures.watchBackend, s.logLostLeader,
		s.learnLineage, func(ctx context.Context) { s.selfCheck.WatchRemoval(ctx, s.joining.Inquire) },
	)
	if s.like != nil {
		s.life.run(s.like.Defragmentations)
	} else {
		s.life.run(s.tokenUses().announce, s.serveStatusAlone, s.cancelDeniedWatchers)
	}
	if s.cfg.Joins() {
		s.life.run(s.joining.FollowAddresses, s.joining.CallStrangers, s.pods.follow, s.makeRoom)
	}
	s.life.run(s.maintainer.Loops()...)
	s.maintainer.Plan()
}

// manyKeys is the number of keys above which a member returns unused memory to the operating system after its start. This takes 0.1 s,
// which is not worthwhile for fewer keys.
const manyKeys = 100_000

// join publishes this member's name and URLs through the log, which requires a quorum. Then it starts to serve clients.
func (s *Server) join(ctx context.Context) {
	before, _ := s.replica.Cluster.Member(s.id) // has client URLs only if an earlier start has published them
	if !s.publication.Publish(ctx) {
		return
	}
	readmitted := s.notes.readmitted()
	if !readmitted {
		s.notes.dropWanted()
	}
	if s.replica.Store.Stats().Keys > manyKeys {
		// Loading the keys has left about as much garbage as live memory. Return the memory of the garbage to the operating system.
		debug.FreeOSMemory()
	}
	if !s.keepUsers(ctx, len(before.ClientURLs) > 0) {
		return
	}
	s.endpoints.serveClients()
	close(s.life.ready)
	if readmitted && s.members.RegainVote(ctx, s.maintainer.MayStayLearner, s.logger) {
		s.notes.dropReadmitted()
	}
}

// keepUsers applies --users-file in the background. It returns true once the member may serve clients, and false if ctx ends first.
func (s *Server) keepUsers(ctx context.Context, restarted bool) bool {
	if s.cfg.UsersFile == "" {
		s.pods.warnOfPasswords(s.replica.Auth.Enabled())
		return true
	}
	keeper := usersfile.Keeper{
		Path: s.cfg.UsersFile, Auth: s.replica.Auth, CatchUp: s.node.LinearizableRead, Propose: s.log.ProposeOwn,
		Dir: s.dir.Snap, Files: s.disk.Files(), Restarted: restarted, Logger: s.logger,
	}
	ready := make(chan struct{})
	s.life.background.Go(func() { keeper.Run(ctx, ready) })
	select {
	case <-ready:
		return true
	case <-ctx.Done():
		return false
	}
}

// Close transfers leadership if possible, waits for open calls, stops serving, commits the database and releases the data directory. It
// blocks until all of this is done. If the member runs in a pod that its StatefulSet no longer has, it also leaves the cluster.
func (s *Server) Close() error {
	s.leadership.HandOver()
	callsEnded := s.endpoints.disconnect()
	s.pods.leave(s.life)
	err := s.life.stop(nil)
	<-s.life.done
	s.endpoints.awaitLast(callsEnded)
	return err
}

// Kill simulates a power failure as far as a process can. It does not transfer leadership, and the database file stays as it was after the
// last commit. To simulate the loss of writes to the log, use a Disk.FS that drops them. All goroutines have ended when Kill returns.
func (s *Server) Kill() {
	s.killed.Store(true)
	_ = s.life.stop(nil) // always an error, because the database was abandoned
	<-s.life.done
}

// close closes the parts and returns the errors from closing them. Each part is closed before the parts that it uses: first maintenance
// and clients, then the log, then the state.
func (s *Server) close() error {
	r := &s.replica
	if s.killed.Load() && r.Backend != nil {
		r.Backend.Abandon()
	}
	s.maintainer.Close()
	if r.Hub != nil {
		r.Hub.Close()
	}
	s.endpoints.closeClients()
	s.listeners.Close()
	if r.Lessor != nil {
		r.Lessor.Close()
	}
	if s.node != nil {
		r.Backend.Unbind() // without this, node.Stop could block, because apply may be waiting for space on a full disk
		s.node.Stop()
	}
	s.endpoints.closePeers()
	if s.transport != nil {
		s.transport.Close()
	}
	s.life.background.Wait()
	if r.Auth != nil {
		r.Auth.Close()
	}
	if r.Store != nil {
		r.Store.Close()
	}
	return s.boot.Close()
}
