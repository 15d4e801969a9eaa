package cluster

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
)

const (
	clientPort = 2379
	peerPort   = 2380
	// logSegmentBytes is small to keep tests fast: a member creates each segment ahead of its use, and every start and
	// every final check reads whole segments.
	logSegmentBytes = 4 << 20
)

// Member is one member of a cluster. It may be running, paused or stopped.
type Member struct {
	Name string
	// Host is the member's address on the cluster's network.
	Host    string
	cluster *Cluster
	dir     string
	state   config.ClusterState
	initial []config.Member
	// changes apply to the configuration of this member only.
	changes []func(*config.Config)
	disk    *disk
	log     logTail
	paused  atomic.Bool
	learner bool
	ahead   atomic.Int64 // offset of the member's clock in nanoseconds; see SetClock
	// damaged is set when the test has changed the member's files, so that the final checks skip them.
	damaged bool

	mu struct {
		sync.Mutex
		server  *server.Server // nil while the member is stopped
		client  *clientv3.Client
		process *process // nil unless the member was started with Run
	}
}

// PeerURL returns the URL at which other members reach this one.
func (m *Member) PeerURL() string { return m.urlOf(peerPort).String() }

// ClientURL returns the URL at which clients reach this member.
func (m *Member) ClientURL() string { return m.urlOf(clientPort).String() }

func (m *Member) urlOf(port int) *url.URL {
	scheme := "http"
	if m.cluster != nil && m.cluster.options.tls != nil {
		scheme = "https"
	}
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(m.Host, strconv.Itoa(port))}
}

// Server returns the running server, or nil while the member is stopped.
func (m *Member) Server() *server.Server {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.server
}

// Running reports whether the member is started. A paused member counts as running.
func (m *Member) Running() bool { return m.Server() != nil }

// DataDir returns the member's data directory.
func (m *Member) DataDir() string { return m.dir }

// SetClock shifts the member's wall clock. It is ahead of the test's clock by the given duration, or behind it if the
// duration is negative. Restarts keep the shift. The member uses this clock to schedule and date maintenance and
// backups, to check whether certificates and JWTs are still valid, and in its logs.
func (m *Member) SetClock(ahead time.Duration) { m.ahead.Store(int64(ahead)) }

// JumpClock moves the member's wall clock forward by the given duration, or backward if it is negative. Leases,
// elections and timeouts do not change, because members measure them with the monotonic clock. See also SetClock.
func (m *Member) JumpClock(by time.Duration) { m.ahead.Add(int64(by)) }

func (m *Member) now() time.Time { return time.Now().Add(time.Duration(m.ahead.Load())) }

// wallClock is the clock that dates the log lines of a member.
type wallClock struct{ of *Member }

func (c wallClock) Now() time.Time                         { return c.of.now() }
func (c wallClock) NewTicker(d time.Duration) *time.Ticker { return time.NewTicker(d) }

// mustRun fails the test if the member is stopped or paused. verb is the name of the method that needs a running
// member.
func (m *Member) mustRun(verb string) *server.Server {
	m.cluster.t.Helper()
	m.cluster.mustBeInBubble()
	s := m.Server()
	switch {
	case s == nil:
		m.cluster.t.Fatalf("cluster: %s of %s: it is stopped; Restart it first", verb, m.Name)
	case m.paused.Load():
		m.cluster.t.Fatalf("cluster: %s of %s: it is paused; Resume it first", verb, m.Name)
	}
	return s
}

func (m *Member) config() *config.Config {
	cfg := config.Default()
	cfg.Name, cfg.DataDir = m.Name, m.dir
	cfg.ListenPeerURLs = []url.URL{*m.urlOf(peerPort)}
	cfg.ListenClientURLs = []url.URL{*m.urlOf(clientPort)}
	cfg.AdvertisePeerURLs, cfg.AdvertiseClientURLs = cfg.ListenPeerURLs, cfg.ListenClientURLs
	cfg.InitialCluster, cfg.InitialClusterState = m.initial, m.state
	if m.cluster.options.joined {
		m.cluster.joinSettings(cfg)
	}
	for _, change := range m.cluster.options.configure {
		change(cfg)
	}
	for _, change := range m.changes {
		change(cfg)
	}
	return cfg
}

func (m *Member) start() {
	m.cluster.t.Helper()
	if err := m.tryStart(); err != nil {
		m.cluster.t.Fatalf("cluster: starting %s: %v", m.Name, err)
	}
}

func (m *Member) tryStart() (err error) {
	m.cluster.t.Helper()
	if m.Running() {
		m.cluster.t.Fatalf("cluster: %s is already running", m.Name)
	}
	m.mountDisk()
	s, err := m.open(context.Background())
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.server = s
	return nil
}

// open starts a server for the member.
func (m *Member) open(ctx context.Context) (s *server.Server, err error) {
	c := m.cluster
	var event func(raftnode.Event)
	if c.options.event != nil {
		event = func(e raftnode.Event) { c.options.event(m, e) }
	}
	var transport func(raftnode.Transport) raftnode.Transport
	if c.options.transport != nil {
		transport = func(t raftnode.Transport) raftnode.Transport { return c.options.transport(m, t) }
	}
	c.labelled(func() {
		s, err = server.Start(ctx, m.config(), server.Options{
			Logger: m.logger(),
			Listen: m.listen, NewTicker: c.options.program.newTicker,
			Dial: c.network.Host(m.Host).Dial,
			Disk: server.Disk{
				FS: m.disk, BeforeCommit: m.disk.beforeCommit, FreeBytes: m.disk.freeBytes, NoSync: m.disk.cache == nil,
				LogSegmentBytes: logSegmentBytes,
			},
			Changed: c.events.happened,
			Clock:   m.now,
			Clients: c.options.clients,
			Sent:    c.options.sent, Event: event, Transport: transport,
			Working: func(kind string, working bool) {
				if working {
					c.workBegins(m, kind)
				} else {
					c.workEnds(m)
				}
			},
		})
	})
	return s, err
}

// WaitReady blocks until the member serves clients.
func (m *Member) WaitReady() {
	m.cluster.t.Helper()
	s := m.mustRun("WaitReady")
	timer := time.NewTimer(m.cluster.options.patience)
	defer timer.Stop()
	select {
	case <-s.Ready():
	case <-s.Done():
		m.cluster.t.Fatalf("cluster: %s stopped unexpectedly: %v", m.Name, s.Err())
	case <-timer.C:
		m.cluster.t.Fatalf("cluster: %s was not ready after %v\n%s", m.Name, m.cluster.options.patience, m.cluster.describe())
	}
}

// Client returns the member's shared client. It is closed when the member stops.
func (m *Member) Client() *clientv3.Client {
	m.cluster.t.Helper()
	m.mustRun("Client")
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client == nil {
		m.mu.client = m.newClient()
	}
	return m.mu.client
}

// NewClient returns a new client that stays open when the member restarts, for use in a goroutine of the test. It is
// closed when the test ends.
func (m *Member) NewClient() *clientv3.Client {
	m.cluster.t.Helper()
	client := m.newClient()
	m.cluster.t.Cleanup(func() { client.Close() })
	return client
}

func (m *Member) newClient() *clientv3.Client {
	m.cluster.t.Helper()
	return m.cluster.newClient(m)
}

// detach closes the client and drops the references to the client and the server.
func (m *Member) detach() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client != nil {
		m.mu.client.Close()
	}
	m.mu.client, m.mu.server = nil, nil
}

// Stop shuts the member down cleanly.
func (m *Member) Stop() {
	m.cluster.t.Helper()
	if m.endProcess() {
		return
	}
	s := m.mustRun("Stop")
	m.detach()
	if err := s.Close(); err != nil {
		m.cluster.t.Errorf("cluster: stopping %s: %v", m.Name, err)
	}
}

// Kill ends the member as a power failure would. The log loses everything that was not synced, the database returns to
// its last commit, and all connections break without notice. A paused member can be killed too. With the option
// LosePages, every file loses a random part of the changes that were not synced.
func (m *Member) Kill() {
	m.cluster.t.Helper()
	if m.Server() == nil && m.process() == nil && !m.powerFailed() {
		m.cluster.t.Fatalf("cluster: Kill of %s: it is stopped", m.Name)
	}
	m.paused.Store(false)
	m.cluster.network.Isolate(m.Host)
	m.disk.powerOff()
	m.cluster.network.Crash(m.Host)
	m.endProcess()
	s := m.Server()
	m.detach()
	if s != nil {
		s.Kill()
	}
	m.cluster.network.Rejoin(m.Host)
	if err := m.disk.powerOn(); err != nil {
		m.cluster.t.Fatalf("cluster: killing %s: %v", m.Name, err)
	}
	m.checkAfterCut()
}

// Restart stops the member if it is running, starts it with its existing data, and waits until it serves clients.
func (m *Member) Restart() {
	m.cluster.t.Helper()
	m.Launch()
	m.WaitReady()
}

// Launch is like Restart, but does not wait until the member serves clients. Use it while there is no quorum yet.
func (m *Member) Launch() {
	m.cluster.t.Helper()
	if m.Running() {
		m.Stop()
	}
	m.start()
}

// TryStart starts a stopped member. It returns the error if the member refuses to start, for example because its files
// are damaged.
func (m *Member) TryStart() error {
	m.cluster.t.Helper()
	return m.tryStart()
}

// Reconfigure changes the member's configuration permanently. If the member is running, it is restarted.
func (m *Member) Reconfigure(change func(*config.Config)) {
	m.cluster.t.Helper()
	m.changes = append(m.changes, change)
	if m.Running() {
		m.Restart()
	}
}
