package auth

import (
	"cmp"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
)

// Draft loads a database into a new store, which clients do not use. The caller may apply entries to the draft that it
// has already applied to s, and then passes the draft to Adopt. A draft has no goroutine, and must not be closed.
func (s *Store) Draft(view *backend.View) (*Store, error) {
	loaded, err := load(view)
	if err != nil {
		return nil, err
	}
	draft := &Store{cfg: s.cfg, original: s}
	draft.cfg.Logger = zap.NewNop()
	draft.simple.ttl, draft.simple.epoch = s.simple.ttl, s.simple.epoch
	draft.current.Store(loaded)
	return draft, draft.loadTokens(view, loaded.users)
}

// Adopt replaces the users, roles and simple tokens with those of a draft, which must not be used afterwards. A token
// that is in both stores remains valid throughout.
func (s *Store) Adopt(draft *Store) {
	// The tokens come first, for the reason given in Identify.
	everyToken := func(*simpleToken) bool { return true }
	for id, token := range draft.simple.all(everyToken) {
		s.simple.byID.LoadOrStore(id, token)
		s.simple.usedAt(id, token.lastUse.Load())
	}
	for id := range s.simple.all(everyToken) {
		if _, kept := draft.simple.byID.Load(id); !kept {
			s.simple.byID.Delete(id)
		}
	}
	loaded := draft.current.Load()
	loaded.succeed(cmp.Or(s.current.Load(), &state{})) // there is no state during Open
	s.set(loaded)
}

// issue adds a simple token. In a draft, the token keeps the time at which it was first issued, so that it does not
// become valid again after it has expired.
func (s *Store) issue(id tokenID, username string) {
	if s.original == nil {
		s.simple.add(id, username, s.simple.now())
	} else if first, known := s.original.simple.byID.Load(id); known {
		s.simple.add(id, username, first.(*simpleToken).issued)
	}
}
