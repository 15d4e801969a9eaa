package fleet

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// LongestChange limits a change of the replicated state. With a full disk, it might otherwise never end.
const LongestChange = time.Minute

// Fleet is the set of members of a cluster. One goroutine at a time may change it, and any may ask about it.
type Fleet struct {
	Runner Runner
	// Patience is how long to wait for something that needs a quorum.
	Patience time.Duration
	// Imitates means that the members have --like=etcd.
	Imitates bool
	// TLS and Root are for the connections to processes.
	TLS  *tls.Config
	Root RootUser
	// Adopted, if not nil, is called for each new member. It may wrap the member's Control.
	Adopted func(*Member) error
	// Audit, if not nil, checks the members that KillAll and Reap end. They must be virtual.
	Audit Auditor

	// LastNumber is the highest number of a member of this cluster, including removed ones.
	LastNumber int

	current atomic.Pointer[[]*Member]
}

// All returns the members, including stopped ones, but not those that were removed.
func (f *Fleet) All() []*Member { return slices.Clone(*cmp.Or(f.current.Load(), new([]*Member))) }

// Operator returns the operator of these members.
func (f *Fleet) Operator() Operator { return Operator{Group: f} }

// LikeEtcd reports whether a member runs etcd, or has --like=etcd.
func (f *Fleet) LikeEtcd(ctx context.Context, m *Member) bool {
	return f.Imitates || m.probe.runsEtcd(ctx)
}

// Adopt adds a member that the caller has created, and that may be running.
func (f *Fleet) Adopt(control Control) (*Member, error) {
	m, err := f.newMember(control)
	if err == nil {
		m.launched.Store(true)
		f.LastNumber = max(f.LastNumber, m.Number)
		f.current.Store(new(append(f.All(), m)))
	}
	return m, err
}

func (f *Fleet) newMember(control Control) (m *Member, err error) {
	var cfg clientv3.Config
	newClient := func() *clientv3.Client {
		client, err := clientv3.New(cfg)
		if err != nil {
			panic(err) // New does not connect, so it fails only for an invalid configuration
		}
		return client
	}
	if v, ok := control.(*Virtual); ok {
		m, cfg = v.Member(newClient), v.Machine.ClientConfig()
	} else {
		at := control.Place()
		m = &Member{Control: control, Number: at.Number, Name: NameOf(at.Number), newClient: newClient}
		m.probe, cfg = process{m}, clientv3.Config{Endpoints: []string{at.ClientURL}, TLS: f.TLS, Logger: zap.NewNop()}
		cfg.DialOptions = append(f.Root.DialOptions(), Nearby...)
	}
	if f.Adopted != nil {
		err = f.Adopted(m)
	}
	return m, err
}

// Replace ends all members, and starts a new cluster. If prepare is not nil, it is called before the start, and may
// fill the data directories of the founders.
func (f *Fleet) Replace(ctx context.Context, prepare func(founders []*Member) error) error {
	_ = f.KillAll() // an error concerns files that are about to be deleted
	controls, err := f.Runner.Found()
	if err != nil {
		return err
	}
	founders := make([]*Member, len(controls))
	for i, control := range controls {
		if founders[i], err = f.newMember(control); err != nil {
			return err
		}
	}
	f.current.Store(&founders)
	f.LastNumber = len(founders)
	if f.Heal(); prepare != nil {
		err = prepare(founders)
	}
	if err == nil {
		err = f.startAll(ctx)
	}
	return err
}

// startAll starts the members that are stopped, and waits until all members serve clients and follow a leader.
func (f *Fleet) startAll(ctx context.Context) error {
	if err := StartTogether(f.All()); err != nil {
		return err
	}
	for _, m := range f.All() {
		err := WaitFor(ctx, LongestChange, m.Name+" does not serve clients", m.HasStarted)
		if err := cmp.Or(err, m.ExitError()); err != nil {
			return err
		}
	}
	if _, err := f.Leader(ctx); !errors.Is(err, ErrNoPassword) {
		return err
	}
	return nil // a process serves clients only once it has a leader
}

// KillAll ends all members.
func (f *Fleet) KillAll() (err error) {
	f.audit(f.All()...)
	for _, m := range f.All() {
		m.discarded.Store(true)
		err = errors.Join(err, m.Kill())
	}
	return err
}

// Reap cleans up after the members that have stopped by themselves.
func (f *Fleet) Reap() {
	for _, m := range f.All() {
		if m.launched.Load() && !m.Runs() {
			f.audit(m)
			_ = m.Kill() // the next start reports a problem with the member's files
		}
	}
}

// Auditor watches virtual members for faults. Only Upkeep's own tests have one, from tests/support/audit.
type Auditor interface {
	// Working is called when a member begins or ends a task.
	Working(member, kind string, working bool)
	// CheckMembers is called before members are ended.
	CheckMembers(members ...*Member)
}

func (f *Fleet) audit(members ...*Member) {
	if f.Audit != nil {
		f.Audit.CheckMembers(members...)
	}
}

// SetCut cuts a member off from all others, or ends this cut.
func (f *Fleet) SetCut(m *Member, cut bool) {
	m.cut.Store(cut)
	f.applyCuts()
}

// Heal ends the faults of the network between the members.
func (f *Fleet) Heal() {
	members := f.All()
	for i, m := range members {
		m.cut.Store(false)
		f.Runner.Limit(m.Name, 0)
		for _, other := range members[:i] {
			f.Runner.Slow(m.Name, other.Name, 0)
		}
	}
	f.applyCuts()
}

// applyCuts tells the runner which members are cut off.
func (f *Fleet) applyCuts() {
	var names []string
	for _, m := range f.All() {
		if m.cut.Load() {
			names = append(names, m.Name)
		}
	}
	f.Runner.Isolate(names...)
}
