package auth

import "bytes"

// Once a user is gone or has another password, nothing that it was granted before works any more. JWTs and streams are
// checked at some time after such a change, when another user may already have the same name. So each user has the
// revision since which it is known to be the same one, with the same password.
//
// This revision is not stored, because etcd would not maintain it. A member that starts knows only the current state,
// and refuses all JWTs with an earlier revision. As the revision differs between members, apply must not depend on it.
//
// An offline restore or a forcing takes the revision back, so a JWT from before it could seem newer than any later
// password. Our own JWTs therefore name the lineage of their cluster, which these recoveries change. The hash of the
// password would not do, because each member of etcd 3.4 has salted it by itself.

// identifySigned is Identify for a JWT.
func (s *Store) identifySigned(now *state, token string) (Identity, error) {
	id, issuer, err := s.signed.verify(token)
	if err != nil {
		return id, err
	}
	own := s.cfg.Lineage()
	isOfOtherCluster := issuer != 0 && own != 0 && issuer != own
	isOfFormerUser := id.Revision < now.revision && now.sameUser(id) == nil
	if isOfOtherCluster || isOfFormerUser {
		return id, ErrOldRevision
	}
	return id, nil
}

// sameUser returns the user of id, or nil if it was deleted, or was added or got a password after the revision of id.
func (s *state) sameUser(id Identity) *user {
	if u := s.users[id.Username]; u != nil && u.since <= id.Revision {
		return u
	}
	return nil
}

// StillReads reports whether the user of id still exists, and may read all keys in [key, end). Unlike CheckRead, it
// accepts an old revision. A user who was added or got a password after that revision counts as another user.
func (s *Store) StillReads(id Identity, key, end []byte) bool {
	now := s.current.Load()
	if !now.enabled {
		return true
	}
	u := now.sameUser(id)
	return u != nil && (u.root || now.permissions(u).read.covers(key, end))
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
