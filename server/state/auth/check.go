package auth

// The Check methods use the latest published state. While authentication is off, they return nil.

// CheckRead returns an error unless id may read all keys in the range [key, end), where end has the same special values as
// in a range request. The errors are ErrUserEmpty, ErrOldRevision and ErrPermissionDenied.
func (s *Store) CheckRead(id Identity, key, end []byte) error {
	return s.check(id, func(p *permissions) bool { return p.read.covers(key, end) })
}

// CheckWrite returns an error unless id may write all keys in the range [key, end). The special values of end and the errors are the
// same as for CheckRead.
func (s *Store) CheckWrite(id Identity, key, end []byte) error {
	return s.check(id, func(p *permissions) bool { return p.write.covers(key, end) })
}

func (s *Store) check(id Identity, allowed func(*permissions) bool) error {
	now := s.current.Load()
	switch {
	case !now.enabled:
		return nil
	case id.Revision == 0:
		return ErrUserEmpty // the zero Identity
	case id.Revision < now.revision:
		return ErrOldRevision
	}
	u := now.users[id.Username]
	if u == nil || (!u.root && !allowed(now.permissions(u))) {
		return ErrPermissionDenied
	}
	return nil
}

// CheckRoot returns an error unless the user of id currently has the role root. As in etcd, an old revision in id is
// not an error. The errors are ErrUserEmpty, ErrUserNotFound and ErrPermissionDenied.
func (s *Store) CheckRoot(id Identity) error {
	now := s.current.Load()
	if !now.enabled {
		return nil
	}
	if id.Username == "" {
		return ErrUserEmpty
	}
	switch u := now.users[id.Username]; {
	case u == nil:
		return ErrUserNotFound
	case !u.root:
		return ErrPermissionDenied
	}
	return nil
}

// CheckUser returns ErrUserEmpty if the request has no user, which means that id is the zero Identity. An empty user name is not an error,
// because it may come from a client certificate without a common name.
func (s *Store) CheckUser(id Identity) error {
	if s.Enabled() && id.Revision == 0 {
		return ErrUserEmpty
	}
	return nil
}

// CheckFresh returns ErrOldRevision if users or roles have changed since id was determined. Call it after creating a response, because the
// client may no longer have the permission to receive it. On this error, clients authenticate again and repeat the request.
func (s *Store) CheckFresh(id Identity) error {
	if now := s.current.Load(); now.enabled && id.Revision != 0 && id.Revision != now.revision {
		return ErrOldRevision
	}
	return nil
}

// Root returns the identity for commands that the server itself proposes. This is the user root, or
// the zero Identity while authentication is off.
func (s *Store) Root() Identity {
	now := s.current.Load()
	if !now.enabled {
		return Identity{}
	}
	return Identity{Username: rootName, Revision: now.revision}
}

// Named returns the identity of a user who was authenticated without a token, such as by a client certificate.
func (s *Store) Named(username string) Identity {
	return Identity{Username: username, Revision: s.Revision()}
}
