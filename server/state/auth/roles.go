package auth

import (
	"bytes"
	"maps"
	"slices"
	"sort"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// RoleAdd creates a role without permissions.
func (s *Store) RoleAdd(b Batch, name string) error {
	now := s.current.Load()
	switch {
	case name == "":
		return ErrRoleEmpty
	case len(name) > schema.MaxKeyBytes:
		return ErrNameTooLong
	case now.roles[name] != nil:
		return ErrRoleExists
	}
	s.putRole(b, &authpb.Role{Name: []byte(name)})
	return nil
}

// RoleDelete deletes a role, and revokes it from all users in the same revision.
func (s *Store) RoleDelete(b Batch, name string) error {
	now := s.current.Load()
	switch {
	case now.enabled && name == rootName:
		return ErrInvalidManagement
	case now.roles[name] == nil:
		return ErrRoleNotFound
	}
	next := now.clone()
	delete(next.roles, name)
	b.Delete(schema.AuthRoles, []byte(name))
	for _, username := range sortedNames(now.users) {
		if u := now.users[username]; slices.Contains(u.Roles, name) {
			next.setUser(b, withoutRole(u.User, name))
		}
	}
	s.publish(b, next)
	return nil
}

// RoleGrantPermission adds a permission to a role. The permissions of a role are sorted by key.
//
// The new permission replaces an existing one for the same range. But if the role has several permissions with the same start key, only the
// first of them can be replaced. If the existing permission is not the first, the role keeps both. This is the same as in etcd,
// and all members must agree; see Exceeds.
func (s *Store) RoleGrantPermission(b Batch, name string, p *authpb.Permission) error {
	if p == nil {
		return ErrPermissionGiven
	}
	if !validRange(p.Key, p.RangeEnd) {
		return ErrInvalidManagement
	}
	role := s.current.Load().roles[name]
	if role == nil {
		return ErrRoleNotFound
	}
	granted := &authpb.Permission{PermType: p.PermType, Key: p.Key, RangeEnd: p.RangeEnd}
	all := slices.Clone(role.KeyPermission)
	at := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].Key, p.Key) >= 0 })
	if at < len(all) && sameRange(all[at], p.Key, p.RangeEnd) {
		all[at] = granted
	} else {
		all = append(all, granted)
		// sort.Slice is not stable. Do not replace it, because permissions with equal keys must be in the same order as in etcd's files.
		sort.Slice(all, func(i, j int) bool { return bytes.Compare(all[i].Key, all[j].Key) < 0 })
	}
	s.putRole(b, &authpb.Role{Name: role.Name, KeyPermission: all})
	return nil
}

// Exceeds reports whether a role has a permission for exactly the range of p that allows something that p does not. After p was granted,
// this means that the grant has failed to replace that permission. Revoking the range and granting p again removes it.
func (s *Store) Exceeds(role string, p *authpb.Permission) bool {
	return slices.ContainsFunc(s.current.Load().roles[role].GetKeyPermission(), func(has *authpb.Permission) bool {
		return sameRange(has, p.Key, p.RangeEnd) && has.PermType != p.PermType && p.PermType != authpb.Permission_READWRITE
	})
}

// validRange reports whether a permission can be granted for the range: a single key, all keys at or above a key, or a range that is not
// empty.
func validRange(key, end []byte) bool {
	if len(key) == 0 {
		return false
	}
	return len(end) == 0 || (len(end) == 1 && end[0] == 0) || bytes.Compare(key, end) < 0
}

func sameRange(p *authpb.Permission, key, end []byte) bool {
	return bytes.Equal(p.Key, key) && bytes.Equal(p.RangeEnd, end)
}

// RoleRevokePermission removes all permissions of a role for exactly the given range.
func (s *Store) RoleRevokePermission(b Batch, r *pb.AuthRoleRevokePermissionRequest) error {
	role := s.current.Load().roles[r.Role]
	if role == nil {
		return ErrRoleNotFound
	}
	left := slices.DeleteFunc(slices.Clone(role.KeyPermission), func(p *authpb.Permission) bool {
		return sameRange(p, r.Key, r.RangeEnd)
	})
	if len(left) == len(role.KeyPermission) {
		return ErrPermissionMissing
	}
	s.putRole(b, &authpb.Role{Name: role.Name, KeyPermission: left})
	return nil
}

// RoleGet returns the permissions of a role. The caller must not modify them. id must have this role or the role root.
func (s *Store) RoleGet(id Identity, name string) ([]*authpb.Permission, error) {
	now := s.current.Load()
	if err := s.CheckRoot(id); err != nil {
		if u := now.users[id.Username]; u == nil || !slices.Contains(u.Roles, name) {
			return nil, err
		}
	}
	role := now.roles[name]
	if role == nil {
		return nil, ErrRoleNotFound
	}
	if name == rootName {
		// The role root allows everything, regardless of its stored permissions.
		return []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}, nil
	}
	return role.KeyPermission, nil
}

// RoleList returns the sorted names of all roles.
func (s *Store) RoleList() []string { return sortedNames(s.current.Load().roles) }

// putRole publishes a new or changed role. This also updates the permissions of its users.
func (s *Store) putRole(b Batch, record *authpb.Role) {
	next := s.current.Load().clone()
	name := string(record.Name)
	next.roles[name] = record
	b.Put(schema.AuthRoles, slices.Clone(record.Name), encode(record))
	for username, u := range next.users {
		if slices.Contains(u.Roles, name) {
			next.users[username] = newUser(u.User)
		}
	}
	s.publish(b, next)
}

func sortedNames[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
