package engine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/machine"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Member controls a virtual member or a process. Only one command at a time calls its methods, and only in a state in which they make sense.
// State and Place may be called at any time. For everything else, commands use etcd's API.
type Member interface {
	// Start starts the member, and does not wait until it serves clients.
	Start() error
	// Stop ends the member gracefully, and Kill at once. Both return when it has ended. Kill is also called after the member has ended by
	// itself.
	Stop() error
	Kill() error
	Pause() error
	Resume() error
	// State returns the state, and the reason if the member has exited by itself. The state of a paused member is not used.
	State() (state State, why error)
	Place() Place
}

// State is the state of a member, as the command "status" shows it.
type State string

// The states of a member.
const (
	Exited   State = "exited"
	Starting State = "starting"
	Serving  State = "serving"
)

// Place says where a member is.
type Place struct {
	Number           int
	PeerURL, DataDir string
	// ClientURL is the URL at which the member itself listens for clients.
	ClientURL string
}

// Runner creates the members of a cluster and connects them. Only one command at a time calls its methods.
type Runner interface {
	// Found discards all members, which have ended, and returns the founders of a new cluster. They are stopped and have no data.
	Found() ([]Member, error)
	// Add returns a stopped member that will join the cluster. It calls admit, which adds the member's peer URL to the cluster and returns all
	// members.
	Add(number int, admit func(peerURL string) ([]config.Member, error)) (Member, error)

	// Isolate cuts each of the named members off from all others, and ends all other cuts.
	Isolate(names ...string)
	// Slow delays the data between two members.
	Slow(a, b string, delay time.Duration)
	// Limit limits the bandwidth between a member and the others. 0 removes the limit.
	Limit(name string, bytesPerSecond int64)
}

// view describes the replicated state of a member. It is zero if the member has not answered.
type view struct {
	ID, Leader, Applied uint64
	Revision            int64
	Alarms              []string // their types
	Voters              []string // their peer URLs

	// The method glance may omit the following fields.
	Size, SizeInUse, Quota int64
	Learner                bool
	Busy                   bool // a maintenance task is open or in progress
}

// member is a Member with the state that commands keep about it.
type member struct {
	Member
	number int
	name   string
	// host is the address at which links reach the member, or the relay in front of it.
	host    string
	machine *machine.Machine // nil for a process
	// look returns the view of a running member. Unless complete is set, it may omit the fields that are expensive.
	look func(ctx context.Context, complete bool) view
	// busy reports whether a maintenance task is open or in progress.
	busy   func(ctx context.Context) bool
	config clientv3.Config // for the clients of commands

	cut, paused  atomic.Bool
	blockedUntil atomic.Int64 // in Unix nanoseconds; see blocked
	downloads    atomic.Int64 // see downloading
	// lastView is the latest view of a process. It stands in while the member cannot answer.
	lastView atomic.Pointer[view]
	// launched is set from the start of the member until a command notices its end.
	launched bool

	mu struct {
		sync.Mutex
		client *clientv3.Client
	}
}

func (m *member) PeerURL() string { return m.Place().PeerURL }
func (m *member) DataDir() string { return m.Place().DataDir }

func (m *member) view(ctx context.Context) view   { return m.look(ctx, true) }
func (m *member) glance(ctx context.Context) view { return m.look(ctx, false) }

// runs reports whether the member is running or paused.
func (m *member) runs() bool {
	state, _ := m.State()
	return state != Exited
}

// Client returns the client for commands. It is closed when the member ends. Its calls suffer no faults, and are not in the timeline.
func (m *member) Client() *clientv3.Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client == nil {
		m.mu.client = m.newClient()
	}
	return m.mu.client
}

// newClient is like Client, but the caller must close the client.
func (m *member) newClient() *clientv3.Client {
	client, err := clientv3.New(m.config)
	if err != nil {
		panic(err) // New does not connect, so it fails only for an invalid configuration
	}
	return client
}

func (m *member) closeClient() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client != nil {
		m.mu.client.Close()
	}
	m.mu.client = nil
}
