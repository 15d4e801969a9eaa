package engine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/machine"
	"github.com/upkeep-kv/upkeep/internal/recording"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/tlsconfig"
)

// Settings configures a cluster.
type Settings struct {
	Members int
	// Listen opens the port at which clients reach the member with the given number. The first member has number 1. For
	// processes, it may be nil.
	Listen func(number int) (net.Listener, error)
	// Speed is the number of virtual seconds per second.
	Speed float64
	// LongestAdvance is how long the command "advance" may sleep if the members are processes.
	LongestAdvance time.Duration
	// StrictLeases turns off the automatic renewal of leases. If virtual time passes faster than real time, leases then expire although
	// their clients are connected.
	StrictLeases bool
	// LikeEtcd means that the members have --like=etcd. Start adds this flag to virtual members.
	LikeEtcd bool
	// Copied is the option of the same name of all virtual members. It runs in virtual time, and may be nil.
	Copied func(done, total int64)
	// Configure changes the configuration of every member. For processes, it tells the engine their
	// configuration, which the relays follow. It may be nil.
	Configure func(*config.Config)
	// MemberTLS and ClientTLS enable TLS. The certificate of the members must contain their addresses in the bubble: 127.0.1.1,
	// 127.0.1.2 and so on.
	MemberTLS tlsconfig.Settings
	ClientTLS *tls.Config
	// Identities are the certificates that clients of processes may have. A relay presents the one that its client has
	// presented, and otherwise the first, which must have no common name.
	Identities []tls.Certificate
	// Logger receives the logs of the members; nil discards them.
	Logger *zap.Logger
	// DataDir is an existing directory. Close does not delete it.
	DataDir string
	// BeginAtOnce makes Start and "reset" return without waiting for the next heartbeat of virtual members.
	BeginAtOnce bool
	// KeepsData means that DataDir has data of the user from earlier runs. The command "reset" then has to be repeated to take effect.
	KeepsData bool
	// RecordDir is the directory in which the command "timeline" saves the recording as a page. If it is empty, no page is saved.
	RecordDir string
	// Seed determines which requests are among the share that the command "fail" affects.
	Seed uint64
	// Schedule lists faults that each test suffers.
	Schedule faults.Schedule
	// Requested is called for each request that a schedule can affect, with its number in the test. It may be nil.
	Requested func(number int, write bool)
	// Noted is called after Requested, for each trait of the request: Grows, Deletes or Watched. It may be nil.
	Noted func(number int, trait string)
	// Observed is called for each fact about the traffic of clients. It may be nil.
	Observed func(diagnosis.Fact)
	// From is the path of a database, from CopySource. If it is set, the cluster has these data at its start and after each reset.
	From string

	hangUpTime time.Duration // replaces the constant, for tests
	clientTime time.Duration // replaces answerTime, reconnectTime and slowRenewal, for tests
}

// Cluster executes commands on virtual members or on processes. Its methods may be called concurrently.
type Cluster struct {
	handover handover

	settings Settings
	runner   Runner
	kind     kind
	// patience is how long commands wait for something that needs a quorum.
	patience time.Duration
	bubble   *vclock.Bubble
	// network carries the connections from the links to the members, or to the relays in front of processes.
	network atomic.Pointer[memnet.Network]
	current atomic.Pointer[[]*member] // see members
	// turn is a lock that a command holds while it runs. It is a channel, so that a caller can stop waiting when its context ends.
	turn chan struct{}

	// ports contains the ports of the members and the open connections of clients outside of the bubble.
	ports struct {
		sync.Mutex
		closed bool
		byName map[string]*port
		links  map[*link]*entrance
		// programs contains the programs with endpoints of their own, by their hosts. added counts all that there have been.
		programs map[string]*program
		added    int
	}
	serving   sync.WaitGroup
	replacing atomic.Bool // see holdArrivals
	shared    *program    // the clients at the ports of the members

	// The following fields are used inside the bubble. Those that only commands use need no lock, because only one command runs at a time.
	leases    leases
	ledger    ledger
	injector  *faults.Injector
	endLeases context.CancelFunc // ends the leases' goroutines
	// spoiled is set if members have lost data, or if members were added or removed. The next reset then starts a new cluster.
	spoiled        bool
	lastNumber     int // the highest number of a member of this cluster, including removed ones
	roles          verbs.Roles
	oldData        []string          // the directories of replaced members, until they are deleted
	snapshots      map[string]string // the paths of the snapshots of this test, by their names
	founded        time.Time
	resetAsked     time.Time // see Settings.KeepsData
	membersTouched bool      // a command of the test has named a member

	root rootUser
	// noticing is held by noticeExpiries, so that the command "check" does not overtake an expiry that is being recorded.
	noticing sync.Mutex

	timeline  history.Timeline
	chronicle history.Members
	changes   history.Changes
	traffic   *diagnosis.Log
	space     scheduledSpace
	expiryDue atomic.Bool // the fault "expired" waits for the next request

	recording *recording.Recorder
	post      *post
	election  atomic.Int64 // the election timeout of the members, in nanoseconds
}

// openLeases prepares the renewal of leases.
func (c *Cluster) openLeases() {
	c.leases.ctx, c.endLeases = context.WithCancel(context.Background())
	c.leases.strict = c.settings.StrictLeases
	c.leases.reconnectTime = cmp.Or(c.settings.clientTime, reconnectTime)
	c.leases.frozen = func() bool { return c.bubble.Frozen() }
	c.leases.mu.abandoned = map[int64]bool{}
	c.leases.mu.byID, c.leases.mu.conns, c.leases.mu.down = map[int64]*renewedLease{}, map[string]*conn{}, map[string]bool{}
	r := renewal{turn: make(chan struct{}, 1), open: c.openRenewal}
	c.leases.renew = r.renew
}

// renewer returns the member that is most likely to answer a renewal, or nil if all members are stopped or paused. That is the leader, unless
// it is cut off. Every other member has to forward the renewal, over links that may be slow.
func (c *Cluster) renewer() (best *member) {
	bestRank, candidates := 0, c.running()
	// With another order, the next attempt may choose another member.
	rand.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	for _, m := range candidates {
		rank := 2
		if v := m.glance(c.leases.ctx); v.ID == 0 || m.cut.Load() {
			rank = 1
		} else if v.Leader == v.ID {
			rank = 3
		}
		if rank > bestRank {
			best, bestRank = m, rank
		}
	}
	return best
}

// openRenewal opens a stream for the renewal of leases.
func (c *Cluster) openRenewal(ctx context.Context) (pb.Lease_LeaseKeepAliveClient, error) {
	m := c.renewer()
	if m == nil {
		return nil, errors.New("every member is stopped or paused")
	}
	client := m.newClient()
	context.AfterFunc(ctx, func() { client.Close() })
	return pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
}

var _ verbs.Cluster = (*Cluster)(nil)

// newCluster returns a cluster without members, whose ports are open but not served yet.
func newCluster(s Settings) (*Cluster, error) {
	s.hangUpTime = cmp.Or(s.hangUpTime, hangUpTime)
	c := &Cluster{settings: s, turn: make(chan struct{}, 1)}
	c.current.Store(new([]*member))
	c.recording = recording.New()
	c.post = newPost(c.recording)
	c.ports.byName, c.ports.links, c.ports.programs = map[string]*port{}, map[*link]*entrance{}, map[string]*program{}
	c.shared = &program{name: "client", host: outsideHost, keep: verbs.KeepStreamed}
	c.ledger.clear()
	c.forgetSnapshots()
	c.traffic = diagnosis.NewLog(s.Observed)
	c.injector = faults.New(faults.Config{
		Timeline: &c.timeline, Traffic: c.traffic,
		Seed: s.Seed, Schedule: s.Schedule, Requested: s.Requested, Noted: s.Noted,
	})
	c.changes.Timeline, c.chronicle.Timeline, c.chronicle.Revoked = &c.timeline, &c.timeline, c.revoked
	for number := 1; number <= s.Members; number++ {
		if err := c.listen(number); err != nil {
			return nil, errors.Join(err, c.closePorts())
		}
	}
	return c, nil
}

// members returns the members, including stopped ones, but not those that were removed. Any goroutine may call it.
func (c *Cluster) members() []*member { return slices.Clone(*c.current.Load()) }

// adopt adds a member to the list, and connects it to its port.
func (c *Cluster) adopt(control Member) (*member, error) {
	number := control.Place().Number
	m := &member{Member: control, number: number, name: nameOf(number), host: machine.HostOf(number - 1)}
	if err := c.kind.attach(m); err != nil {
		return nil, err
	}
	c.lastNumber = max(c.lastNumber, number)
	c.ports.Lock()
	defer c.ports.Unlock()
	c.ports.byName[m.name].member = m
	c.current.Store(new(append(c.members(), m)))
	return m, nil
}

// drop removes a member from the list.
func (c *Cluster) drop(m *member) {
	c.current.Store(new(slices.DeleteFunc(c.members(), func(other *member) bool { return other == m })))
}

func nameOf(number int) string { return fmt.Sprint("m", number) }

// Close disconnects all clients and ends virtual members at once.
func (c *Cluster) Close() error {
	// Wait for the running command. Close never releases this lock, so no other command can start.
	c.turn <- struct{}{}
	err := c.closePorts()
	c.serving.Wait()
	return errors.Join(err, c.kind.close())
}
