package auth

import "bytes"

// A watcher outlives its token, but neither its user nor the password. Watchers are checked at some time after a
// change, when another user may already have the same name. So each user has the revision since which it is known to be
// the same one, with the same password. This revision is not stored, because etcd would not maintain it.

// StillReads reports whether the user of id still exists, and may read all keys in [key, end). Unlike CheckRead, it
// accepts an old revision. A user who was added or got a password after that revision counts as another user.
func (s *Store) StillReads(id Identity, key, end []byte) bool {
	now := s.current.Load()
	if !now.enabled {
		return true
	}
	u := now.users[id.Username]
	return u != nil && u.since <= id.Revision && (u.root || now.permissions(u).read.covers(key, end))
}

// succeed sets user.since in a loaded state that is about to replace the state before.
func (s *state) succeed(before *state) {
	for name, u := range s.users {
		old := before.users[name]
		if old != nil && bytes.Equal(old.Password, u.Password) {
			u.since = min(old.since, s.revision)
		} else {
			u.since = s.revision
		}
	}
}
