package apply

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// A state transfer, an online restore and a rebuild replace the database. Reads of the store block meanwhile, but
// users, leases, alarms, members and the schedule are read without waiting. So these parts are loaded into a draft: a
// second machine, which no reader knows. A rebuild also replays the log on the draft. Readers see the old parts until
// the draft is complete, and the machine adopts it.

// Restore replaces the whole state with a database that the leader has sent. file is the path of this database, and
// index is its applied index. Reads block until this is done. Otherwise they could read new keys with the permissions
// of old users.
func (m *Machine) Restore(file string, index, term uint64) error {
	m.Observer.Restoring(true)
	defer m.Observer.Restoring(false)
	if err := m.replace(file, index); err != nil {
		return err
	}
	m.Hub.Reset()
	m.MembershipChanged()
	return nil
}

// replace installs a database that is applied up to index. The caller has to reset the watchers.
func (m *Machine) replace(file string, index uint64) error {
	m.Hub.Pause()
	_, err := m.Store.ReplaceAnd(func() error {
		return m.Backend.Replace(context.Background(), file)
	}, func() error {
		return m.reload(index, func() error { return nil })
	})
	return err
}

// Rebuild replaces a state that may be damaged with the database of another member. file is the path of this database,
// and index is its applied index. Then Rebuild calls the function reapply, which must apply the log entries after this
// index a second time. Readers never see an older state than before. The watchers of keys whose history the rebuild
// changes are cancelled.
func (m *Machine) Rebuild(file string, index uint64, reapply func() error) error {
	m.Observer.Restoring(true)
	defer m.Observer.Restoring(false)
	m.Hub.Pause()
	old := m.Store.Content()
	defer old.Close()
	var endReplay func()
	swapped, err := m.Store.ReplaceAnd(func() error {
		endReplay = m.Backend.BeginReplay()
		return m.Backend.Replace(context.Background(), file)
	}, func() error {
		return m.reload(index, reapply)
	})
	endReplay()
	if err != nil && swapped {
		return &raftnode.FatalError{Err: err}
	}
	if err != nil {
		m.Hub.Reset()
		return err
	}
	m.MembershipChanged()
	m.resumeWatchers(old)
	return nil
}

// resumeWatchers resets the watchers after a rebuild. The clients of keys that were damaged in the old content may have
// missed events or read wrong pairs, and no event would correct that. So their watchers are cancelled.
func (m *Machine) resumeWatchers(old *mvcc.Content) {
	if !m.Hub.Watched() { // the comparison reads both databases
		m.Hub.Reset()
		return
	}
	repaired := m.Store.Content()
	defer repaired.Close()
	m.Hub.ResetAndCancel(old.Compare(repaired))
}

// reload replaces all parts that cache data of the backend, after a database was installed that must be applied up to
// index. The entries that reapply applies go to the draft. Reads of the store must be blocked.
func (m *Machine) reload(index uint64, reapply func() error) error {
	if applied, _ := m.Backend.Durable(); applied != index {
		return fmt.Errorf("the received database is applied up to index %d, want %d", applied, index)
	}
	view := m.Backend.View()
	draft, err := m.loadDraft(view)
	view.Close()
	if err != nil {
		return err
	}
	defer draft.Lessor.Close()
	m.draft = draft
	defer func() { m.draft = nil }()
	if err := reapply(); err != nil {
		return err
	}
	m.adopt(draft)
	return nil
}

// loadDraft returns a machine that shares the backend and the store with m, and has its own copy of all other parts.
// The caller must close its Lessor.
func (m *Machine) loadDraft(view *backend.View) (_ *Machine, err error) {
	d := &Machine{Config: m.Config, again: true}
	d.Logger, d.MembershipChanged = zap.NewNop(), func() {}
	d.Members, d.Alarms, d.Timeline = membership.New(m.Members.ID(), 0), &quota.Alarms{}, &Timeline{}
	d.Schedule, d.Limits = schedule.New(), limits.New(func() bool { return true })
	d.Auth, err = m.Auth.Draft(view)
	err = errors.Join(err, d.Members.Load(view.ScanBucket), d.Alarms.Reload(view), d.Timeline.Load(view),
		d.Schedule.Load(view), d.Times.Load(view.ScanBucket, m.Store.AppliedRevision()))
	if err != nil {
		return nil, err
	}
	if d.Lessor, err = m.Lessor.Draft(); err != nil {
		return nil, err
	}
	m.Store.AttachedLeasesExclusive(d.Lessor.Attach)
	return d, nil
}

// adopt shows the state of a draft to readers.
func (m *Machine) adopt(draft *Machine) {
	m.Revisions.reset()
	m.Members.Adopt(draft.Members)
	m.Alarms.Adopt(draft.Alarms)
	m.Auth.Adopt(draft.Auth)
	m.Timeline.adopt(draft.Timeline)
	m.Times.Adopt(&draft.Times)
	m.Schedule.Adopt(draft.Schedule)
	m.Limits.Reset(m.Schedule.Now().Limits)
	m.Lessor.Adopt(draft.Lessor)
}
