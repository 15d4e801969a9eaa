package apply

import (
	"bytes"
	"os"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// machineSettings are the settings of the stages of a machine.
type machineSettings struct {
	backend backend.Config
	store   mvcc.Config
	watches watch.Config
}

// open opens a machine for keys and leases. The caller must call its method shutDown.
func (s machineSettings) open(t testing.TB) *machine {
	t.Helper()
	s.backend.NoSync = true
	b, err := backend.Open(s.backend)
	must(t, err)
	store, err := mvcc.Open(b, s.store)
	must(t, err)
	lessor, err := lease.Open(b, lease.Config{})
	must(t, err)
	store.AttachedLeases(lessor.Attach)
	view := b.View()
	defer view.Close()
	alarms, err := quota.Load(view)
	must(t, err)
	users, err := auth.Open(b, auth.Config{BcryptCost: 4})
	must(t, err)
	m := New(Config{
		Backend: b, Store: store, Hub: watch.NewHub(store, s.watches), Lessor: lessor, Alarms: alarms, Auth: users,
		Members: membership.New(1, 1), Timeline: &Timeline{}, Schedule: schedule.New(),
		Limits: limits.New(func() bool { return false }), Logger: zap.NewNop(), Observer: noObserver{},
		Staged:           func(string) string { return s.backend.Path + ".staged" },
		AppliedElsewhere: func(uint64) {}, MembershipChanged: func() {},
	})
	index, _ := b.Durable()
	return &machine{Machine: m, index: index}
}

// shutDown closes all parts. It returns the error of the last commit.
func (m *machine) shutDown() error {
	m.Hub.Close()
	m.Lessor.Close()
	m.Auth.Close()
	m.Store.Close()
	return m.Backend.Close()
}

// image is a copy of a database, as of an applied index.
type image struct {
	data  []byte
	index uint64
}

func takeImage(t testing.TB, m *machine) *image {
	t.Helper()
	s, err := m.Backend.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	var data bytes.Buffer
	_, err = s.WriteTo(&data)
	must(t, err)
	index, _ := s.Applied()
	return &image{data.Bytes(), index}
}

// writeTo writes the image to a file, and returns the path.
func (i *image) writeTo(t testing.TB, path string) string {
	t.Helper()
	must(t, os.WriteFile(path, i.data, 0o600))
	return path
}
