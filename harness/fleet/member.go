package fleet

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Control controls a virtual member or a process. Only one goroutine at a time calls its methods, and only in a state
// in which they make sense. State and Place may be called at any time. For everything else, commands use etcd's API.
type Control interface {
	// Start starts the member, and does not wait until it serves clients.
	Start() error
	// Stop ends the member gracefully, and Kill at once. Both return when it has ended. Kill is also called after the
	// member has ended by itself.
	Stop() error
	Kill() error
	Pause() error
	Resume() error
	// State returns the state, and the reason if the member has exited by itself. The state of a paused member is not
	// used.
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

// Runner creates the members of a cluster and connects them. Only one goroutine at a time calls its methods.
type Runner interface {
	// Found discards all members, which have ended, and returns the founders of a new cluster. They are stopped and
	// have no data.
	Found() ([]Control, error)
	// Add returns a stopped member that will join the cluster. It calls admit, which adds the member's peer URL to the
	// cluster and returns all members.
	Add(number int, admit func(peerURL string) ([]config.InitialMember, error)) (Control, error)

	// Prepare precedes a new cut, delay or limit. It returns an error if the fault would not take effect as asked.
	Prepare() error
	// Isolate cuts each of the named members off from all others, and ends all other cuts.
	Isolate(names ...string)
	// Slow delays the data between two members.
	Slow(a, b string, delay time.Duration)
	// Limit limits the bandwidth between a member and the others. 0 removes the limit.
	Limit(name string, bytesPerSecond int64)
}

// Member is a member of a cluster, of either kind.
type Member struct {
	Control
	Number  int
	Name    string
	Machine *machine.Machine // nil for a process

	probe     probe
	newClient func() *clientv3.Client

	cut, paused  atomic.Bool
	blockedUntil atomic.Int64 // in Unix nanoseconds
	// lastView is the latest view of a process. It stands in while the member cannot answer.
	lastView atomic.Pointer[View]
	// launched is set from the start of the member until the fleet notices its end.
	launched atomic.Bool
	// discarded is set if the fleet may never start or end the member again, so that nobody would close its client.
	discarded atomic.Bool

	mu struct {
		sync.Mutex
		client *clientv3.Client
	}
}

// probe reads the state of a running member.
type probe interface {
	// look may omit the expensive fields, unless complete is set.
	look(ctx context.Context, complete bool) View
	busy(ctx context.Context) bool
	runsEtcd(ctx context.Context) bool
}

// View describes the replicated state of a member. It is zero if the member has not answered.
type View struct {
	ID, Leader, Applied uint64
	Revision            int64
	Alarms              []string // their types
	Voters              []string // their peer URLs

	// The method Glance may omit the following fields.
	Size, SizeInUse int64
	Learner         bool
}

// NameOf returns the name of the member with the given number.
func NameOf(number int) string { return fmt.Sprint("m", number) }

// View describes a running member.
func (m *Member) View(ctx context.Context) View { return m.probe.look(ctx, true) }

// Glance is like View, but cheaper.
func (m *Member) Glance(ctx context.Context) View { return m.probe.look(ctx, false) }

// Busy reports whether the member is blocked, or has a maintenance task that is open or in progress.
func (m *Member) Busy(ctx context.Context) bool { return m.Blocked() || m.probe.busy(ctx) }

// IsCut reports whether Fleet.SetCut has cut the member off.
func (m *Member) IsCut() bool { return m.cut.Load() }

// IsPaused reports whether the member is paused.
func (m *Member) IsPaused() bool { return m.paused.Load() }

// BlockedUntil returns the end of the last defragmentation with a given length.
func (m *Member) BlockedUntil() time.Time { return time.Unix(0, m.blockedUntil.Load()) }

// Blocked reports whether the member is in a defragmentation with a given length. It then answers hardly any request.
func (m *Member) Blocked() bool { return time.Now().UnixNano() < m.blockedUntil.Load() }

// Runs reports whether the member is running or paused.
func (m *Member) Runs() bool {
	state, _ := m.State()
	return state != Exited
}

// HasStarted reports whether a member that was launched serves clients or has exited.
func (m *Member) HasStarted() bool {
	state, _ := m.State()
	return state != Starting
}

// ExitError returns an error with the reason if the member has exited.
func (m *Member) ExitError() error {
	if state, why := m.State(); state == Exited {
		return fmt.Errorf("%s has exited: %v", m.Name, why)
	}
	return nil
}

// MustRun returns an error if the member is stopped or paused.
func (m *Member) MustRun() error {
	switch {
	case !m.Runs():
		return fmt.Errorf("%s is stopped; start it first", m.Name)
	case m.paused.Load():
		return fmt.Errorf("%s is paused; resume it first", m.Name)
	}
	return nil
}

// Client returns the member's shared client. It is closed when the member ends. After Fleet.KillAll or a removal,
// Client returns a closed one, because a goroutine that is left in a bubble ends the program.
func (m *Member) Client() *clientv3.Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client == nil {
		m.mu.client = m.newClient()
		if m.discarded.Load() {
			m.mu.client.Close()
		}
	}
	return m.mu.client
}

// CloseClient closes the shared client. The next call of Client creates another one.
func (m *Member) CloseClient() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.client != nil {
		m.mu.client.Close()
	}
	m.mu.client = nil
}

// Defragment defragments the member. If length is not 0, a member with --like=etcd answers at once, and then stays
// blocked for this time.
func (m *Member) Defragment(ctx context.Context, length time.Duration) error {
	if length > 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, config.DefragTimeKey, length.String())
	}
	_, err := m.Client().Defragment(ctx, m.Place().ClientURL)
	return err
}
