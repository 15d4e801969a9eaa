package apply

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func emptyMachine(t testing.TB) *machine { return newMachine(t, filepath.Join(t.TempDir(), "db")) }

// run applies each command in an entry of its own, and fails the test if one is refused. Commands are in text form.
func (m *machine) run(t testing.TB, commands ...string) {
	t.Helper()
	for _, text := range commands {
		r := &pb.InternalRaftRequest{}
		must(t, prototext.Unmarshal([]byte(text), r))
		if err := m.apply(r)[0].Err; err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
}

// imageFile writes an image of the machine to a file. It returns the file and its applied index.
func (m *machine) imageFile(t testing.TB) (path string, index uint64) {
	t.Helper()
	s, err := m.Backend.Snapshot(t.Context())
	must(t, err)
	defer s.Close()
	f, err := os.Create(filepath.Join(t.TempDir(), "image"))
	must(t, err)
	_, err = s.WriteTo(f)
	must(t, errors.Join(err, f.Close()))
	index, _ = s.Applied()
	return f.Name(), index
}

// rebuild rebuilds the machine from an image. The function replay applies the entries after index.
func (m *machine) rebuild(t testing.TB, file string, index uint64, replay func()) {
	t.Helper()
	must(t, m.Rebuild(file, index, func() error {
		m.index = index
		replay()
		return nil
	}))
}

// visible describes the state that readers can see without waiting for the store.
func (m *machine) visible(t *testing.T, tokens ...string) string {
	var out strings.Builder
	fmt.Fprintln(&out, "revision", m.Store.Revision(), "compacted", m.Store.CompactRevision())
	fmt.Fprintln(&out, "auth", m.Auth.Enabled(), m.Auth.Revision(), m.Auth.UserList(), m.Auth.RoleList())
	for _, token := range tokens {
		id, err := m.Auth.Identify(t.Context(), token)
		fmt.Fprintln(&out, "token", token, id, err)
	}
	for _, id := range m.Lessor.List() {
		keys, _ := m.Lessor.Keys(id)
		fmt.Fprintln(&out, "lease", id, keys)
	}
	fmt.Fprintln(&out, "alarms", m.Alarms.List(pb.AlarmType_NONE), m.Alarms.Disarms())
	fmt.Fprintln(&out, "members", m.Members.Members(), m.Members.Version())
	fmt.Fprintln(&out, "schedule", m.Schedule.Now().EventSequence, len(m.Schedule.Events(0)), m.Limits.Active())
	fmt.Fprintln(&out, "timeline", m.Timeline.After(0))
	return out.String()
}

const asRoot = `header {username: "root" auth_revision: 99} `

// enableAuth issues the token aaaaaaaaaaaaaaaa.3 if it is applied first.
var enableAuth = []string{
	`auth_user_add {name: "root" hashedPassword: "b2xk"}`,
	`auth_user_grant_role {user: "root" role: "root"}`,
	`auth_enable {}`,
	`authenticate {name: "root" simple_token: "aaaaaaaaaaaaaaaa"}`,
}

// While a rebuild replays the log, readers see no part of the state go back in time.
func TestRebuildHidesItsReplay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := emptyMachine(t)
		m.run(t, enableAuth...)
		m.run(t, `lease_grant {ID: 1 TTL: 60}`, `alarm {action: ACTIVATE memberID: 9 alarm: NOSPACE}`)
		file, index := m.imageFile(t)
		write := func(afterEach func()) {
			for _, command := range []string{
				`auth_user_change_password {name: "root" hashedPassword: "bmV3"}`,
				`authenticate {name: "root" simple_token: "bbbbbbbbbbbbbbbb"}`,
				`auth_role_add {name: "shop"}`,
				`alarm {action: DEACTIVATE memberID: 9 alarm: NOSPACE}`,
				`lease_grant {ID: 2 TTL: 60}`, `put {key: "a" lease: 2}`, `put {key: "b" lease: 1}`,
				`lease_revoke {ID: 1}`, `compaction {revision: 3}`,
				`txn {success {request_range {key: "a" revision: 4}} success {request_put {key: "c"}}}`,
				`retention_sample {time_unix_nano: 100}`, `put {key: "d"}`,
				`maintenance {set_limit {prefix: "a" keys: 5}}`,
				`cluster_version_set {ver: "3.7.0"}`,
			} {
				afterEach()
				m.run(t, asRoot+command)
			}
			added := membership.Member{ID: 2, PeerURLs: []string{"http://127.0.0.2:2380"}}
			change := membership.Change{Type: raftpb.ConfChangeAddNode, Member: added}
			m.index++
			install := func(bool) *raftpb.ConfState { return &raftpb.ConfState{Voters: []uint64{2}} }
			must(t, m.ApplyConfChange(m.index, 1, change.ConfChange(), install).Err)
			afterEach()
		}
		write(func() {})
		tokens := []string{"aaaaaaaaaaaaaaaa.3", "bbbbbbbbbbbbbbbb.7"}
		want := m.visible(t, tokens...)
		unchanged := func() {
			if got := m.visible(t, tokens...); got != want {
				t.Fatalf("after entry %d, readers see:\n%swant:\n%s", m.index, got, want)
			}
		}
		m.rebuild(t, file, index, func() { write(unchanged) })
		unchanged()
	})
}

// After a rebuild, readers see the state of the image with the replayed entries, and nothing of the damaged one.
func TestRebuildReplacesEveryPart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		healthy, damaged := emptyMachine(t), emptyMachine(t)
		healthy.run(t, `lease_grant {ID: 1 TTL: 60}`, `put {key: "a" lease: 1}`, `auth_role_add {name: "shop"}`,
			`retention_sample {time_unix_nano: 100}`, `cluster_version_set {ver: "3.7.0"}`,
			`maintenance {set_limit {prefix: "a" keys: 5}}`)
		damaged.run(t, `lease_grant {ID: 2 TTL: 60}`, `put {key: "b" lease: 2}`, `put {key: "c"}`, `put {key: "d"}`)
		file, index := healthy.imageFile(t)
		later := []string{`put {key: "e" lease: 1}`, `alarm {action: ACTIVATE memberID: 9 alarm: CORRUPT}`}
		healthy.run(t, later...)
		damaged.rebuild(t, file, index, func() { damaged.run(t, later...) })
		if got, want := damaged.visible(t), healthy.visible(t); got != want {
			t.Errorf("readers see:\n%swant:\n%s", got, want)
		}
	})
}

func TestRebuildRevivesNoExpiredToken(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := emptyMachine(t)
		m.run(t, enableAuth[:3]...)
		file, index := m.imageFile(t)
		m.run(t, enableAuth[3])
		time.Sleep(time.Hour)
		m.rebuild(t, file, index, func() { m.run(t, enableAuth[3]) })
		if id, err := m.Auth.Identify(t.Context(), "aaaaaaaaaaaaaaaa.3"); err == nil {
			t.Errorf("the expired token identifies %v", id)
		}
	})
}

// An image that is requested during a rebuild contains every entry that was applied before the rebuild.
func TestImageWaitsForRebuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := emptyMachine(t)
		put(m)
		file, index := m.imageFile(t)
		put(m)
		applied := make(chan uint64, 1)
		m.rebuild(t, file, index, func() {
			go func() {
				s, err := m.Snapshot(t.Context())
				if applied <- s.Index; err == nil {
					s.Close()
				}
			}()
			time.Sleep(time.Second)
			put(m)
		})
		if got := <-applied; got != m.index {
			t.Errorf("the image is applied up to %d, want %d", got, m.index)
		}
		synctest.Wait()
	})
}

// The compactor does not run during a rebuild, so it cannot pay its debt. The rebuild blocks all reads, and must not
// wait for that.
func TestRebuildIsNotSlowedDown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		governor := pace.New(false)
		m := emptyMachine(t)
		put(m)
		file, index := m.imageFile(t)
		b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true, Pace: governor})
		must(t, err)
		defer b.Close()
		store, err := mvcc.Open(b, mvcc.Config{Pace: governor})
		must(t, err)
		defer store.Close()
		m.Backend, m.Store = b, store
		governor.SetSpace(func() (data, room int64) { return 0, 1 }) // allows only a small debt

		start := time.Now()
		m.rebuild(t, file, index, func() {
			m.run(t, `compaction {revision: 2}`)
			for range 100 {
				m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 10<<10)}})
			}
		})
		if took := time.Since(start); took > 0 {
			t.Errorf("the rebuild has slept for %v", took)
		}
	})
}

// The history of a member differs from that of the others. After its rebuild, the watchers that the difference affects
// are cancelled, so that their clients read the keys again. All others continue.
func TestRebuildCancelsMisledWatchers(t *testing.T) {
	const a, b, c = `put {key: "a"}`, `put {key: "b"}`, `put {key: "c"}`
	const deleteA, compact = `delete_range {key: "a"}`, `compaction {revision: 4}`
	for name, test := range map[string]struct {
		healthy, damaged string // the first entry
		then             []string
		cancelled        string
	}{
		"healthy":                {a, a, []string{deleteA, b}, ""},
		"healthy and compacted":  {a, a, []string{a, b, compact}, ""},
		"missed deletion":        {a, `put {key: "A"}`, []string{deleteA, b}, "a b c all"},
		"other key":              {a, b, []string{c}, "a b all"},
		"other value":            {a, `put {key: "a" value: "x"}`, []string{b}, "a all"},
		"other value, compacted": {a, `put {key: "a" value: "x"}`, []string{b, c, compact}, "a all"},
		"other value, long gone": {a, `put {key: "a" value: "x"}`, []string{a, c, compact}, ""},
		"missed part of a transaction": {
			`txn {success {request_put {key: "a"}} success {request_put {key: "b"}}}`, a, []string{c}, "b all",
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				healthy, damaged := emptyMachine(t), emptyMachine(t)
				healthy.run(t, test.healthy)
				damaged.run(t, test.damaged)
				file, index := healthy.imageFile(t)
				damaged.run(t, test.then...)
				s, names := damaged.Hub.NewStream(), []string{"a", "b", "c", "all"}
				for _, name := range names {
					opt := watch.CreateOptions{Key: []byte(name)}
					if name == "all" {
						opt = watch.CreateOptions{End: []byte{0}}
					}
					_, _, err := s.Create(opt)
					must(t, err)
				}
				damaged.rebuild(t, file, index, func() { damaged.run(t, test.then...) })
				damaged.run(t, a, b, c)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var cancelled []string
				events := map[string]int{}
				for r, err := s.Next(ctx); err == nil; r, err = s.Next(ctx) {
					if events[names[r.WatchID]] += len(r.Events); r.Canceled && r.CompactRev > 0 {
						cancelled = append(cancelled, names[r.WatchID])
					}
				}
				if got := strings.Join(cancelled, " "); got != test.cancelled {
					t.Errorf("cancelled the watchers of %q, want %q", got, test.cancelled)
				}
				for name, n := range events {
					if ended := slices.Contains(cancelled, name); ended != (n == 0) {
						t.Errorf("the watcher of %s got %d events; cancelled: %v", name, n, ended)
					}
				}
			})
		})
	}
}

// A transaction that has written must not end with ErrCompacted, which tells its client that nothing was written.
func TestAppliedTxnIsNotRefused(t *testing.T) {
	large := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 2*lateBytes)}}
	txn := &pb.InternalRaftRequest{}
	text := `txn {success {request_put {key: "b"}} success {request_range {key: "a"}}}`
	must(t, prototext.Unmarshal([]byte(text), txn))
	leader, m := emptyMachine(t), emptyMachine(t)
	leader.apply(large, txn)[1].Discard()
	leader.run(t, `put {key: "c"}`, `compaction {revision: 4}`)
	late := m.apply(large, txn)[1].Value.(*Late)
	file, index := leader.imageFile(t)
	must(t, m.Restore(file, index, 1))
	if _, err := late.Read(t.Context()); !errors.Is(err, backend.ErrReplaced) || errors.Is(err, mvcc.ErrCompacted) {
		t.Errorf("got %v, want ErrReplaced", err)
	}
}
