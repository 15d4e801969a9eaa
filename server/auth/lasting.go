package auth

import "bytes"

// A watcher outlives its token and the password of its user, but not the user. Watchers are checked at some time after
// a change, when another user may already have the same name. So each user has the revision since which it is known to
// be the same one. This revision is not stored, because etcd and earlier releases would not maintain it.

// StillReads reports whether the user of id still exists, and may read all keys in [key, end). Unlike CheckRead, it
// accepts an old revision. A user who was added after that revision is another user, even with the same name.
func (s *Store) StillReads(id Identity, key, end []byte) bool {
	now := s.current.Load()
	if !now.enabled {
		return true
	}
	u := now.users[id.Username]
	return u != nil && u.since <= id.Revision && (u.root || now.permissions(u).read.covers(key, end))
}

// succeed sets user.since in a loaded state that is about to replace the state before.
//
// The changes between the two states are unknown. A user with another password may have been deleted and added again,
// so it counts as a new user, unless the revisions leave no room for these two changes.
func (s *state) succeed(before *state) {
	for name, u := range s.users {
		old := before.users[name]
		if old != nil && (bytes.Equal(old.Password, u.Password) || s.revision <= before.revision+1) {
			u.since = min(old.since, s.revision)
		} else {
			u.since = s.revision
		}
	}
}
