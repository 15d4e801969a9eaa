package apply

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

type noObserver struct{}

func (noObserver) EntryBegins()                                       {}
func (noObserver) CommandApplied(*pb.InternalRaftRequest, any, error) {}
func (noObserver) Restoring(bool)                                     {}

// machine is a Machine with its own store, and the index of the last log entry.
type machine struct {
	*Machine
	index uint64
}

func newMachine(t testing.TB, path string) *machine {
	t.Helper()
	m, err := openMachine(t, path)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// openMachine returns an error if the file at path is not a valid database.
func openMachine(t testing.TB, path string) (*machine, error) {
	t.Helper()
	b, err := backend.Open(backend.Config{Path: path, NoSync: true})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { b.Close() })
	store, err := mvcc.Open(b, mvcc.Config{})
	if err != nil {
		return nil, err
	}
	t.Cleanup(store.Close)
	lessor, err := lease.Open(b, lease.Config{MinTTL: 2})
	if err != nil {
		return nil, err
	}
	t.Cleanup(lessor.Close)
	store.AttachedLeases(lessor.Attach)
	hub := watch.NewHub(store, watch.Config{})
	t.Cleanup(hub.Close)
	view := b.View()
	defer view.Close()
	alarms, alarmsErr := quota.Load(view)
	timeline, agreed, members := &Timeline{}, schedule.New(), membership.New(1, 1)
	err = errors.Join(alarmsErr, timeline.Load(view), agreed.Load(view), members.Load(view.ScanBucket))
	if err != nil {
		return nil, err
	}
	users, err := auth.Open(b, auth.Config{BcryptCost: 4})
	if err != nil {
		return nil, err
	}
	t.Cleanup(users.Close)
	limited := limits.New(func() bool { return false })
	limited.Set(agreed.Now().Limits)
	m := New(Config{
		Backend: b, Store: store, Hub: hub, Lessor: lessor, Alarms: alarms, Auth: users, Members: members, Timeline: timeline,
		Schedule: agreed, Limits: limited, Staged: func(string) string { return path + ".staged" }, AppliedElsewhere: func(uint64) {},
		Logger: zap.NewNop(), MembershipChanged: func() {}, Observer: noObserver{},
	})
	index, _ := b.Durable()
	return &machine{Machine: m, index: index}, nil
}

func (m *machine) apply(commands ...*pb.InternalRaftRequest) []raftnode.Result {
	m.index++
	return m.Apply(raftnode.Entry{Index: m.index, Term: 1, Commands: commands})
}

// TestScripts runs the scripts in testdata. An `apply` block is one log entry, with one command per line, in the text form of
// InternalRaftRequest. The output shows the responses in the same form. `samples` prints the samples of the timeline.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if strings.HasPrefix(path, "testdata/fuzz") {
			return // inputs found by fuzzing are not scripts
		}
		db := filepath.Join(t.TempDir(), "db")
		m := newMachine(t, db)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "apply":
				return m.script(t, d)
			case "samples":
				return m.samples()
			default:
				d.Fatalf(t, "unknown command %q, expected apply or samples", d.Cmd)
				return ""
			}
		})
	})
}

func (m *machine) script(t *testing.T, d *datadriven.TestData) string {
	var commands []*pb.InternalRaftRequest
	for line := range strings.Lines(d.Input) {
		r := &pb.InternalRaftRequest{}
		if err := prototext.Unmarshal([]byte(line), r); err != nil {
			d.Fatalf(t, "%q: %v", line, err)
		}
		commands = append(commands, r)
	}
	var out strings.Builder
	for _, result := range m.apply(commands...) {
		switch value := result.Value.(type) {
		case Authenticated:
			if result.Err == nil {
				fmt.Fprintf(&out, "authenticated %s at revision %d, token %q\n", value.Identity.Username, value.Identity.Revision, value.Token)
				continue
			}
		case CompactResult:
			if result.Err == nil {
				<-value.Done()
				fmt.Fprintln(&out, "compacted")
				continue
			}
		case proto.Message:
			if result.Err == nil {
				// prototext inserts spaces at random.
				text := strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(value)), " ")
				fmt.Fprintf(&out, "%s: %s\n", value.ProtoReflect().Descriptor().Name(), text)
				continue
			}
		}
		fmt.Fprintln(&out, "error:", result.Err)
	}
	fmt.Fprintf(&out, "revision %d\n", m.Store.Revision())
	return out.String()
}

func (m *machine) samples() string {
	var out strings.Builder
	for _, s := range m.Timeline.mu.samples {
		fmt.Fprintf(&out, "%d: revision %d\n", s.Time.UnixNano(), s.Revision)
	}
	return out.String()
}

// After a restart, all applied changes and the index of the last entry must be present.
func TestRestart(t *testing.T) {
	db := filepath.Join(t.TempDir(), "db")
	first := newMachine(t, db)
	first.apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}})
	first.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a"), Value: []byte("1"), Lease: 7}},
		&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
			Action: pb.AlarmRequest_ACTIVATE, MemberID: 9, Alarm: pb.AlarmType_NOSPACE,
		}},
		&pb.InternalRaftRequest{RetentionSample: &pb.RetentionSampleRequest{TimeUnixNano: 100}})
	first.Store.Close()
	if err := first.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	second := newMachine(t, db)
	if second.index != 2 || second.Durable() != 2 {
		t.Fatalf("applied up to %d after the restart, want 2", second.index)
	}
	keys, err := second.Lessor.Keys(7)
	if err != nil || len(keys) != 1 || keys[0] != "a" {
		t.Fatalf("keys of the lease: %v, %v", keys, err)
	}
	if !second.Alarms.Raised(quota.Alarm{Member: 9, Type: pb.AlarmType_NOSPACE}) {
		t.Fatal("the alarm was not restored")
	}
	if got := second.samples(); got != "100: revision 2\n" {
		t.Fatalf("samples: %q", got)
	}
}

// A state transfer also replaces the users.
func TestRestoreBringsUsers(t *testing.T) {
	sent := filepath.Join(t.TempDir(), "db")
	from := newMachine(t, sent)
	from.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "ann"}})
	from.Store.Close()
	if err := from.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	to := newMachine(t, filepath.Join(t.TempDir(), "db"))
	to.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob"}})
	if err := to.Restore(sent, 1, 1); err != nil {
		t.Fatal(err)
	}
	if users := to.Auth.UserList(); len(users) != 1 || users[0] != "ann" {
		t.Fatalf("users after the transfer: %v", users)
	}
}

// During a state transfer, a client must not see the new keys before the new users. Otherwise it
// could read these keys with the permissions of the previous users.
func TestRestoreBringsUsersFirst(t *testing.T) {
	sent := filepath.Join(t.TempDir(), "db")
	from := newMachine(t, sent)
	from.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("secret")}})
	for i := range 500 { // make the transfer take longer than the read
		from.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{
			Name: fmt.Sprintf("ann%03d", i), Options: &authpb.UserAddOptions{NoPassword: true},
		}})
	}
	from.Store.Close()
	if err := from.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	to := newMachine(t, filepath.Join(t.TempDir(), "db"))
	before, met := to.Store.Revision(), make(chan int)
	go func() {
		for {
			txn, err := to.Store.Read(0)
			if err != nil {
				continue
			}
			rev := txn.Rev()
			txn.Close()
			if rev > before {
				met <- len(to.Auth.UserList())
				return
			}
		}
	}()
	if err := to.Restore(sent, from.index, 1); err != nil {
		t.Fatal(err)
	}
	if users := <-met; users != 500 {
		t.Errorf("a reader of the new state found %d users, want 500", users)
	}
}

// If raft has stopped before it installs a membership change, the change must be applied at the next start.
func TestConfChangeWhenRaftHasFailed(t *testing.T) {
	db := filepath.Join(t.TempDir(), "db")
	m := newMachine(t, db)
	m.addMember(t)
	change := membership.Change{
		Type: raftpb.ConfChangeAddNode, Member: membership.Member{ID: 2, PeerURLs: []string{"http://127.0.0.2:2380"}},
	}
	result := m.ApplyConfChange(m.index+1, 1, change.ConfChange(), func(bool) *raftpb.ConfState { return nil })
	if !errors.As(result.Err, new(*raftnode.FatalError)) {
		t.Errorf("got %v, want a FatalError", result.Err)
	}
	if err := m.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	again := newMachine(t, db)
	if again.index != m.index || len(again.Members.Members()) != 1 {
		t.Errorf("index %d and %d members, want %d and 1", again.index, len(again.Members.Members()), m.index)
	}
}

// A client may start to watch while a member is rebuilt. The store is then at an earlier revision for some time, but the
// client must still get every event from its start revision on. Meanwhile, the hub must serve other clients.
func TestWatchDuringRebuild(t *testing.T) {
	image := filepath.Join(t.TempDir(), "db")
	from := newMachine(t, image)
	put(from) // revision 2
	from.Store.Close()
	if err := from.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	for _, watched := range []bool{false, true} { // whether there is a watcher before the rebuild
		t.Run(fmt.Sprintf("watched=%v", watched), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { watchDuringRebuild(t, image, from.index, watched) })
		})
	}
}

// put writes a key, and so adds a revision.
func put(m *machine) {
	m.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a")}})
}

func watchDuringRebuild(t *testing.T, image string, index uint64, watched bool) {
	file := filepath.Join(t.TempDir(), "image")
	if data, err := os.ReadFile(image); err != nil || os.WriteFile(file, data, 0o600) != nil {
		t.Fatal("could not copy the image")
	}
	m := newMachine(t, filepath.Join(t.TempDir(), "db"))
	streams := map[int64]*watch.Stream{} // by start revision
	create := func(start int64) {
		streams[start] = m.Hub.NewStream()
		if _, _, err := streams[start].Create(watch.CreateOptions{Key: []byte("a"), StartRev: start}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
	if watched {
		create(1)
	}
	for range 5 {
		put(m)
	}
	if err := m.Rebuild(file, index, func() error {
		m.index = index
		create(2)
		create(4)
		for range 4 {
			put(m)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	put(m)
	for start, s := range streams {
		expectEvents(t, s, max(start, 2), 7)
	}
}

// expectEvents checks that the watcher of a stream gets one event for each revision in [from, to].
func expectEvents(t *testing.T, s *watch.Stream, from, to int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for want := from; want <= to; {
		r, err := s.Next(ctx)
		if err != nil {
			t.Errorf("watcher from revision %d: no event at revision %d: %v", from, want, err)
			return
		}
		for _, event := range r.Events {
			if event.Kv.ModRevision != want {
				t.Errorf("watcher from revision %d: event at revision %d, want %d", from, event.Kv.ModRevision, want)
			}
			want++
		}
	}
}
