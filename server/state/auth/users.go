package auth

import (
	"bytes"
	"encoding/base64"
	"slices"

	"golang.org/x/crypto/bcrypt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// UserAdd creates a user. The request contains a hash of the password; see Hash.
func (s *Store) UserAdd(b Batch, r *pb.AuthUserAddRequest) error {
	now := s.current.Load()
	switch {
	case r.Name == "":
		return ErrUserEmpty
	case len(r.Name) > schema.MaxKeyBytes:
		return ErrNameTooLong
	case now.users[r.Name] != nil:
		return ErrUserExists
	}
	options := r.Options
	if options == nil {
		options = &authpb.UserAddOptions{} // etcd stores the options even if they are empty
	}
	password, err := s.storedPassword(options, r.Password, r.HashedPassword)
	if err != nil {
		return err
	}
	s.putUser(b, &authpb.User{Name: []byte(r.Name), Password: password, Options: options})
	return nil
}

// UserDelete deletes a user. The simple tokens of the user become invalid.
func (s *Store) UserDelete(b Batch, name string) error {
	now := s.current.Load()
	switch {
	case now.enabled && name == rootName:
		return ErrInvalidManagement
	case now.users[name] == nil:
		return ErrUserNotFound
	}
	next := now.clone()
	delete(next.users, name)
	b.Delete(schema.AuthUsers, []byte(name))
	s.simple.drop(b, func(t *simpleToken) bool { return t.username == name })
	s.publish(b, next)
	return nil
}

// UserChangePassword changes the password of a user. The request contains a hash of the new password; see Hash. The simple tokens of the
// user become invalid.
func (s *Store) UserChangePassword(b Batch, r *pb.AuthUserChangePasswordRequest) error {
	u := s.current.Load().users[r.Name]
	if u == nil {
		return ErrUserNotFound
	}
	password, err := s.storedPassword(u.Options, r.Password, r.HashedPassword)
	if err != nil {
		return err
	}
	s.simple.drop(b, func(t *simpleToken) bool { return t.username == r.Name })
	s.putUser(b, &authpb.User{Name: u.Name, Password: password, Roles: u.Roles, Options: u.Options})
	return nil
}

// storedPassword returns the bcrypt hash from a command. In the log of etcd 3.4, commands contain passwords in plain text instead. Each
// member hashes such a password with a salt of its own, as etcd 3.4 does. A long password is truncated to the maximum length for bcrypt.
func (s *Store) storedPassword(options *authpb.UserAddOptions, plain, hashed string) ([]byte, error) {
	if options.GetNoPassword() {
		return nil, nil
	}
	if plain != "" && hashed == "" {
		return bcrypt.GenerateFromPassword([]byte(plain)[:min(len(plain), maxPasswordBytes)], s.cfg.BcryptCost)
	}
	password, err := base64.StdEncoding.DecodeString(hashed)
	if err != nil {
		return nil, ErrNoPasswordUser // as in etcd
	}
	return password, nil
}

// UserGrantRole grants a role to a user. The role must exist, unless it is root.
func (s *Store) UserGrantRole(b Batch, username, role string) error {
	now := s.current.Load()
	u := now.users[username]
	switch {
	case u == nil:
		return ErrUserNotFound
	case role != rootName && now.roles[role] == nil:
		return ErrRoleNotFound
	case slices.Contains(u.Roles, role):
		return nil
	}
	roles := append(slices.Clone(u.Roles), role)
	slices.Sort(roles)
	s.putUser(b, &authpb.User{Name: u.Name, Password: u.Password, Roles: roles, Options: u.Options})
	return nil
}

// UserRevokeRole revokes a role from a user.
func (s *Store) UserRevokeRole(b Batch, username, role string) error {
	now := s.current.Load()
	if now.enabled && username == rootName && role == rootName {
		return ErrInvalidManagement
	}
	u := now.users[username]
	switch {
	case u == nil:
		return ErrUserNotFound
	case !slices.Contains(u.Roles, role):
		return ErrRoleNotGranted
	}
	s.putUser(b, withoutRole(u.User, role))
	return nil
}

func withoutRole(u *authpb.User, role string) *authpb.User {
	roles := slices.DeleteFunc(slices.Clone(u.Roles), func(r string) bool { return r == role })
	return &authpb.User{Name: u.Name, Password: u.Password, Roles: roles, Options: u.Options}
}

// UserGet returns the roles of a user. id must be this user, or have the role root.
func (s *Store) UserGet(id Identity, name string) ([]string, error) {
	if err := s.CheckRoot(id); err != nil && id.Username != name {
		return nil, err
	}
	u := s.current.Load().users[name]
	if u == nil {
		return nil, ErrUserNotFound
	}
	return slices.Clone(u.Roles), nil
}

// UserList returns the sorted names of all users.
func (s *Store) UserList() []string { return sortedNames(s.current.Load().users) }

// putUser publishes a new or changed user.
func (s *Store) putUser(b Batch, record *authpb.User) {
	next := s.current.Load().clone()
	next.setUser(b, record)
	s.publish(b, next)
}

func (s *state) setUser(b Batch, record *authpb.User) {
	b.Put(schema.AuthUsers, slices.Clone(record.Name), encode(record))
	u := newUser(record)
	u.since = s.revision + 1 // the revision that publish gives to this state
	if old := s.users[string(record.Name)]; old != nil && bytes.Equal(old.Password, record.Password) {
		u.since = old.since
	}
	s.users[string(record.Name)] = u
}

// encode encodes a stored message. This cannot fail, because record is not nil, and no other goroutine modifies it.
func encode(record interface{ MarshalVT() ([]byte, error) }) []byte {
	out, _ := record.MarshalVT()
	return out
}
