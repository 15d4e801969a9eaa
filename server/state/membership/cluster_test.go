package membership

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
)

func add(id uint64, url string) Change {
	return Change{Type: raftpb.ConfChangeAddNode, Member: Member{ID: id, PeerURLs: []string{url}}}
}

func learner(id uint64, url string) Change {
	c := add(id, url)
	c.Type, c.Member.IsLearner = raftpb.ConfChangeAddLearnerNode, true
	return c
}

func promote(id uint64) Change {
	return Change{Type: raftpb.ConfChangeAddNode, Promote: true, Member: Member{ID: id}}
}

func remove(id uint64) Change {
	return Change{Type: raftpb.ConfChangeRemoveNode, Member: Member{ID: id}}
}

func update(id uint64, url string) Change {
	return Change{Type: raftpb.ConfChangeUpdateNode, Member: Member{ID: id, PeerURLs: []string{url}}}
}

// Each change is either refused or applied. At the end, the membership in memory must equal the one in the database.
func TestChanges(t *testing.T) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := New(1, 1)
	for i, step := range []struct {
		change Change
		want   error
	}{
		{add(1, "http://a:1"), nil},
		{add(1, "http://x:1"), ErrIDExists},
		{add(2, "http://a:1"), ErrPeerURLExists},
		{add(2, "http://b:1"), nil},
		{promote(2), ErrNotLearner},
		{promote(9), ErrMemberNotFound},
		{learner(3, "http://c:1"), nil},
		{update(3, "http://a:1"), ErrPeerURLExists},
		{update(3, "http://c:1"), nil}, // allowed, because member 3 itself has this URL
		{update(3, "http://c:2"), nil},
		{promote(3), nil},
		{promote(3), ErrNotLearner},
		{remove(2), nil},
		{remove(2), ErrIDRemoved},
		{add(2, "http://b:1"), ErrIDRemoved},
		{add(4, "http://b:1"), nil}, // the URL is free again
		{remove(9), ErrMemberNotFound},
		{update(9, "http://z:1"), ErrMemberNotFound},
	} {
		if got := c.Check(step.change); !errors.Is(got, step.want) {
			t.Fatalf("step %d: Check returned %v, want %v", i, got, step.want)
		} else if got != nil {
			continue
		}
		batch := b.Begin()
		c.Apply(batch, step.change)
		batch.Commit(uint64(i+1), 1)
	}
	batch := b.Begin()
	c.SetAttributes(batch, Member{ID: 1, Name: "one", ClientURLs: []string{"http://a:1"}, LogTerm: 2, LogIndex: 7})
	c.SetAttributes(batch, Member{ID: 1, Name: "one", ClientURLs: []string{"http://a:2"}}) // as etcd publishes it
	c.SetAttributes(batch, Member{ID: 2, Name: "gone"})
	c.SetVersion(batch, "3.7.0")
	batch.Commit(100, 1)
	if err := b.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	view := b.View()
	defer view.Close()
	loaded := New(1, 1)
	if err := loaded.Load(view.ScanBucket); err != nil {
		t.Fatal(err)
	}
	want := []Member{
		{ID: 1, PeerURLs: []string{"http://a:1"}, Name: "one", ClientURLs: []string{"http://a:2"}, LogTerm: 2, LogIndex: 7, PlainLog: true},
		{ID: 3, PeerURLs: []string{"http://c:2"}},
		{ID: 4, PeerURLs: []string{"http://b:1"}},
	}
	same := func(a, b Member) bool { return string(a.Value()) == string(b.Value()) }
	for _, one := range []*Cluster{c, loaded} {
		if got := one.Members(); !slices.EqualFunc(got, want, same) {
			t.Errorf("members %+v, want %+v", got, want)
		}
		if !one.IsRemoved(2) || one.Version() != "3.7.0" {
			t.Errorf("removed members %v and version %q, want [2] and 3.7.0", one.Removed(), one.Version())
		}
		if cs := one.ConfState(); !slices.Equal(cs.Voters, []uint64{1, 3, 4}) || len(cs.Learners) != 0 {
			t.Errorf("raft configuration %v, want voters 1, 3 and 4", cs)
		}
	}
}

// A change must survive encoding. ParseChange must refuse the context of another member.
func TestChangeEncoding(t *testing.T) {
	for _, c := range []Change{add(5, "http://e:1"), learner(6, "http://f:1"), remove(7), promote(8)} {
		got, err := ParseChange(c.ConfChange())
		if err != nil || got.Type != c.Type || got.Promote != c.Promote || string(got.Member.Value()) != string(c.Member.Value()) {
			t.Errorf("%+v was parsed as %+v, %v", c, got, err)
		}
	}
	cc := add(5, "http://e:1").ConfChange()
	other := uint64(6)
	cc.NodeId = &other
	if _, err := ParseChange(cc); !errors.Is(err, ErrMalformed) {
		t.Errorf("context of another member: got %v, want ErrMalformed", err)
	}
	cc.Context = []byte("{")
	if _, err := ParseChange(cc); !errors.Is(err, ErrMalformed) {
		t.Errorf("invalid context: got %v, want ErrMalformed", err)
	}
}

func TestLearnersAreFew(t *testing.T) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := New(1, 1)
	if err := c.CheckLearners(); err != nil {
		t.Fatal(err)
	}
	batch := b.Begin()
	c.Apply(batch, learner(1, "http://a:1"))
	batch.Commit(1, 1)
	if err := c.CheckLearners(); !errors.Is(err, ErrTooManyLearners) {
		t.Fatalf("adding a second learner: got %v, want ErrTooManyLearners", err)
	}
}

// The log must be plain while a member runs etcd or has requested a plain log.
func TestPlainLog(t *testing.T) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := New(1, 1)
	etcds := func(id uint64) Member { return Member{ID: id, Name: "m", ClientURLs: []string{"http://m:1"}} }
	ours := func(id uint64, plain bool) Member {
		m := etcds(id)
		m.LogTerm, m.LogIndex, m.PlainLog = 2, 7, plain
		return m
	}
	index := uint64(0)
	for i, step := range []struct {
		change func(*backend.Batch)
		plain  bool
	}{
		{func(*backend.Batch) {}, true}, // no member is known yet
		{func(b *backend.Batch) { c.Apply(b, add(1, "http://a:1")); c.Apply(b, add(2, "http://b:1")) }, false},
		{func(b *backend.Batch) { c.SetAttributes(b, ours(1, false)) }, false},
		{func(b *backend.Batch) { c.SetAttributes(b, etcds(2)) }, true},
		{func(b *backend.Batch) { c.SetAttributes(b, ours(2, false)) }, false},
		{func(b *backend.Batch) { c.SetAttributes(b, etcds(2)) }, true}, // member 2 has switched from Upkeep to etcd
		{func(b *backend.Batch) { c.Apply(b, remove(2)) }, false},
		{func(b *backend.Batch) { c.SetAttributes(b, ours(1, true)) }, true},
		{func(b *backend.Batch) { c.SetAttributes(b, ours(1, false)) }, false},
	} {
		batch := b.Begin()
		step.change(batch)
		index++
		batch.Commit(index, 1)
		if c.PlainLog() != step.plain {
			t.Errorf("step %d: PlainLog returned %v", i, c.PlainLog())
		}
	}
}

func TestPrograms(t *testing.T) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := New(1, 1)
	publish := func(id, logTerm uint64, confirmsCalls bool) func(*backend.Batch) {
		m := Member{ID: id, Name: "m", ClientURLs: []string{"http://m:1"}, LogTerm: logTerm}
		m.ConfirmsCalls = confirmsCalls
		return func(b *backend.Batch) { c.SetAttributes(b, m) }
	}
	for i, step := range []struct {
		change     func(*backend.Batch)
		programs   Programs
		allConfirm bool
	}{
		{func(*backend.Batch) {}, Programs{}, false},
		{func(b *backend.Batch) { c.Apply(b, add(1, "http://a:1")) }, Programs{}, false},
		{publish(1, 2, true), Programs{}, true},
		{func(b *backend.Batch) { c.Apply(b, add(2, "http://b:1")) }, Programs{}, false},
		{publish(2, 0, false), Programs{Plain: 1, WithoutDialback: 1}, false},
		{publish(2, 2, true), Programs{}, true},
		{publish(2, 2, false), Programs{WithoutDialback: 1}, false},
		{func(b *backend.Batch) { c.Apply(b, remove(2)) }, Programs{}, true},
	} {
		batch := b.Begin()
		step.change(batch)
		batch.Commit(uint64(i+1), 1)
		if c.Programs() != step.programs || c.AllConfirmCalls() != step.allConfirm {
			t.Errorf("step %d: %+v, all confirm their calls: %v", i, c.Programs(), c.AllConfirmCalls())
		}
	}
}

// The request with the latest time wins, in whatever order requests are applied. It survives a restart.
func TestPlainLogWish(t *testing.T) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := New(1, 1)
	for i, step := range []struct {
		wish  PlainLogWish
		plain bool
	}{
		{PlainLogWish{Time: 10, Plain: true}, true},
		{PlainLogWish{Time: 9}, true},
		{PlainLogWish{Time: 11}, false},
		{PlainLogWish{Time: 10, Plain: true}, false}, // repeated by a member that does not know the latest request
		{PlainLogWish{Time: 12, Plain: true}, true},
	} {
		batch := b.Begin()
		if i == 0 {
			c.Apply(batch, add(1, "http://a:1"))
		}
		c.SetPlainLogWish(batch, step.wish)
		batch.Commit(uint64(i+1), 1)
		if err := b.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		loaded := New(1, 1)
		view := b.View()
		err := loaded.Load(view.ScanBucket)
		view.Close()
		if err != nil || c.PlainLog() != step.plain || loaded.PlainLog() != step.plain {
			t.Errorf("step %d: PlainLog returned %v, and after a restart %v (error %v)", i, c.PlainLog(), loaded.PlainLog(), err)
		}
	}
}
