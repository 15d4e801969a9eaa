package auth

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
)

// firstRevision is the revision of a new store.
const firstRevision uint64 = 1

// rootName is the name of a user and of a role. The user must exist before authentication can be enabled. The role allows everything.
const rootName = "root"

// state is the replicated state at one auth revision. It is immutable after publication. A change creates
// a new state, which shares the unchanged parts.
type state struct {
	enabled  bool
	revision uint64
	users    map[string]*user
	roles    map[string]*authpb.Role
}

// user is a stored user with the cached permissions of its roles. If the user or one of its roles changes, it is replaced by a new
// value with an empty cache, so the cache is never stale.
type user struct {
	*authpb.User
	root  bool   // whether the user has the role root
	since uint64 // the auth revision since which this member knows it to be the same user; see lasting.go
	cache atomic.Pointer[permissions]
}

func newUser(record *authpb.User) *user {
	return &user{User: record, root: slices.Contains(record.Roles, rootName)}
}

// permissions returns the permissions of a user of this state. They are computed on the first call.
func (s *state) permissions(u *user) *permissions {
	if p := u.cache.Load(); p != nil {
		return p
	}
	var granted []*authpb.Permission
	for _, name := range u.Roles {
		granted = append(granted, s.roles[name].GetKeyPermission()...)
	}
	p := unionOf(granted)
	u.cache.Store(p)
	return p
}

// clone returns a copy. The caller may modify its maps, but not the values in them.
func (s *state) clone() *state {
	return &state{enabled: s.enabled, revision: s.revision, users: maps.Clone(s.users), roles: maps.Clone(s.roles)}
}

// load reads the state from the database.
func load(view *backend.View) (*state, error) {
	s := &state{revision: firstRevision, users: map[string]*user{}, roles: map[string]*authpb.Role{}}
	err := view.ScanBucket(schema.Auth, nil, nil, func(k, v []byte) error {
		switch string(k) {
		case schema.AuthEnabled:
			s.enabled = len(v) == 1 && v[0] == 1
		case schema.AuthRevision:
			var ok bool
			if s.revision, ok = schema.ParseUint64(v); !ok {
				return fmt.Errorf("bucket auth: %s has %d bytes, want 8", k, len(v))
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := view.ScanBucket(schema.AuthRoles, nil, nil, func(k, v []byte) error {
		role := &authpb.Role{}
		if err := role.UnmarshalVT(v); err != nil {
			return fmt.Errorf("bucket authRoles: decode role %q: %w", k, err)
		}
		s.roles[string(k)] = role
		return nil
	}); err != nil {
		return nil, err
	}
	return s, view.ScanBucket(schema.AuthUsers, nil, nil, func(k, v []byte) error {
		record := &authpb.User{}
		if err := record.UnmarshalVT(v); err != nil {
			return fmt.Errorf("bucket authUsers: decode user %q: %w", k, err)
		}
		s.users[string(k)] = newUser(record)
		return nil
	})
}
