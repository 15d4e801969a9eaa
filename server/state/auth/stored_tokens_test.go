package auth

import (
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// stored is a store with a database that can be reopened. Its users are root and ann.
type stored struct {
	*Store
	t    *testing.T
	path string
	now  func() time.Time
	full atomic.Bool // the disk is full
	slow atomic.Bool // a commit takes longer than a round of sweep
}

func openStored(t *testing.T) *stored {
	s := &stored{t: t, path: filepath.Join(t.TempDir(), "db"), now: time.Now}
	s.reopen(0)
	s.change(func(b Batch) {
		s.putUser(b, &authpb.User{Name: []byte("root"), Roles: []string{"root"}, Password: []byte("1"), Options: &authpb.UserAddOptions{}})
		s.putUser(b, &authpb.User{Name: []byte("ann"), Password: []byte("2"), Options: &authpb.UserAddOptions{}})
		if err := s.Enable(b); err != nil {
			t.Fatal(err)
		}
	})
	t.Cleanup(s.shut)
	return s
}

func (s *stored) shut() {
	s.Close()
	if err := s.backend.Close(); err != nil {
		s.t.Error(err)
	}
}

// reopen closes the store and opens it after the given time.
func (s *stored) reopen(after time.Duration) {
	s.t.Helper()
	if s.Store != nil {
		s.shut()
		time.Sleep(after)
	}
	b, err := backend.Open(backend.Config{Path: s.path, NoSync: true, BeforeCommit: func(int64) error {
		if s.slow.Load() {
			time.Sleep(2 * DefaultSimpleTTL / rounds)
		}
		if s.full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}})
	if err != nil {
		s.t.Fatal(err)
	}
	if s.Store, err = Open(b, Config{BcryptCost: 4, Tokens: Tokens{Now: func() time.Time { return s.now() }}}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stored) change(apply func(b Batch)) {
	b := s.backend.Begin()
	apply(b)
	b.Commit(1, 1)
}

func (s *stored) issue(name string) (token string) {
	s.t.Helper()
	s.change(func(b Batch) {
		var err error
		if token, _, err = s.Authenticated(7, name, s.TokenPart()); err != nil {
			s.t.Fatal(err)
		}
		s.Keep(b, token)
	})
	return token
}

func (s *stored) want(token, name string) {
	s.t.Helper()
	wantIdentity(s.t, s.Store, token, name, s.Revision())
}

// A simple token remains valid when a member restarts. It expires as if the member had run throughout.
func TestSimpleTokensAfterRestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := openStored(t)
		idle, used := s.issue("ann"), s.issue("ann")
		s.reopen(0)
		s.want(idle, "ann")
		for range 40 {
			time.Sleep(DefaultSimpleTTL / 10)
			s.want(used, "ann")
		}
		s.want(idle, "")
		s.reopen(DefaultSimpleTTL / 2)
		s.want(idle, "")
		s.want(used, "ann")
		s.reopen(DefaultSimpleTTL)
		s.want(used, "")
		time.Sleep(DefaultSimpleTTL)
		s.wantNoneStored()
	})
}

func (s *stored) wantNoneStored() {
	s.t.Helper()
	view := s.backend.View()
	defer view.Close()
	start, end := schema.NumberedRange(schema.UpkeepTokens)
	if err := view.ScanBucket(schema.Upkeep, start, end, func(k, _ []byte) error {
		s.t.Errorf("%q is still in the database", k)
		return nil
	}); err != nil {
		s.t.Error(err)
	}
}

// While the disk of a member is full, the other members must still learn which tokens are in use on it. Clients may soon need them there.
func TestTokensOnAFullDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := openStored(t)
		used, idle := s.issue("ann"), s.issue("ann")
		time.Sleep(time.Second)
		s.full.Store(true)
		told := 0
		for range 40 {
			time.Sleep(DefaultSimpleTTL / 10)
			s.want(used, "ann")
			select {
			case <-s.Renewed():
				told++
			default:
			}
		}
		if told < 20 {
			t.Errorf("the other members were told only %d times", told)
		}
		s.want(idle, "")
		s.full.Store(false)
		time.Sleep(2 * DefaultSimpleTTL)
		s.wantNoneStored()
	})
}

// The commit of a round goes on when sweep no longer waits for it, because its time is up or the member stops.
func TestTokensOnASlowDisk(t *testing.T) {
	const round = DefaultSimpleTTL / rounds
	for name, stopAfter := range map[string]time.Duration{"timeout": 4 * round, "stop": round / 2} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := openStored(t)
				token := s.issue("ann")
				time.Sleep(round * 3 / 4) // the first round stores only a use that is half a round after the last
				s.want(token, "ann")
				s.slow.Store(true)
				time.Sleep(stopAfter) // until after the slow commit of that round, or into it
				s.slow.Store(false)
				s.reopen(0)
				s.want(token, "ann")
			})
		})
	}
}

// A token that was revoked must not become valid again with a restart.
func TestRevokedTokensAfterRestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := openStored(t)
		ann, root := s.issue("ann"), s.issue("root")
		s.change(func(b Batch) {
			if err := s.UserDelete(b, "ann"); err != nil {
				t.Fatal(err)
			}
			s.putUser(b, &authpb.User{Name: []byte("ann"), Password: []byte("2"), Options: &authpb.UserAddOptions{}})
		})
		s.reopen(0)
		s.want(ann, "")
		s.want(root, "root")
		s.change(func(b Batch) {
			s.Disable(b)
			if err := s.Enable(b); err != nil {
				t.Fatal(err)
			}
		})
		s.reopen(0)
		s.want(root, "")

		// Another program, such as etcd, changes the password and leaves the token in the database.
		root = s.issue("root")
		record := &authpb.User{Name: []byte("root"), Roles: []string{"root"}, Password: []byte("3"), Options: &authpb.UserAddOptions{}}
		s.change(func(b Batch) { b.Put(schema.AuthUsers, []byte("root"), encode(record)) })
		s.reopen(0)
		s.want(root, "")
	})
}

// Members tell each other which tokens are in use, so a client can continue on another member.
func TestTokensInUseElsewhere(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		here, there := inMemory(t, Config{}), inMemory(t, Config{})
		used, idle := issue(t, here, 1, "ann"), issue(t, here, 2, "ann")
		for _, token := range []string{used, idle} {
			there.simple.add(idOf(token), "ann", there.simple.now())
		}
		told := 0
		for range 100 {
			time.Sleep(DefaultSimpleTTL / 20)
			wantIdentity(t, here, used, "ann", 5)
			select {
			case uses := <-here.Renewed():
				there.Renew(uses)
				told++
			case <-there.Renewed():
				t.Fatal("a use elsewhere was passed on")
			default:
			}
		}
		wantIdentity(t, there, used, "ann", 5)
		wantIdentity(t, there, idle, "", 0)
		if told > 100/20*rounds {
			t.Errorf("told %d times", told)
		}
		there.Renew([]UsedToken{{Hash: idOf(idle), Idle: -time.Hour}, {Hash: idOf("unknown")}})
		wantIdentity(t, there, "unknown", "", 0)
		time.Sleep(DefaultSimpleTTL)
		wantIdentity(t, there, used, "", 0)
	})
}
