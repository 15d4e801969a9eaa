package auth

import (
	"encoding/base64"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// The changes of ann reach one store as entries, and another one as a state transfer.
func TestStillReadsFollowsTheUserAndNotTheName(t *testing.T) {
	b, hash := discard{}, base64.StdEncoding.EncodeToString([]byte("another hash"))
	grant := func(s *Store) error { return s.UserGrantRole(b, "ann", rootName) }
	otherRole := func(s *Store) error { return s.RoleAdd(b, "other") }
	remove := func(s *Store) error { return s.UserDelete(b, "ann") }
	add := func(s *Store) error { return s.UserAdd(b, &pb.AuthUserAddRequest{Name: "ann", HashedPassword: hash}) }
	password := func(s *Store) error {
		return s.UserChangePassword(b, &pb.AuthUserChangePasswordRequest{Name: "ann", HashedPassword: hash})
	}
	type changes = []func(*Store) error
	for name, test := range map[string]struct {
		changes              changes
		applied, transferred bool
	}{
		"other changes":           {changes{otherRole}, true, true},
		"new password":            {changes{password}, false, false},
		"new password among more": {changes{password, otherRole}, false, false},
		"deleted":                 {changes{remove}, false, false},
		"deleted and added again": {changes{remove, add, grant}, false, false},
	} {
		applying, lagging := inMemory(t, Config{}), inMemory(t, Config{})
		if err := grant(applying); err != nil {
			t.Fatal(err)
		}
		lagging.set(applying.current.Load())
		id := applying.Named("ann")
		for _, change := range test.changes {
			if err := change(applying); err != nil {
				t.Fatal(err)
			}
		}
		if got := applying.StillReads(id, []byte("k"), nil); got != test.applied {
			t.Errorf("%s: reads after the entries: %v, want %v", name, got, test.applied)
		}
		lagging.Adopt(applying)
		if got := lagging.StillReads(id, []byte("k"), nil); got != test.transferred {
			t.Errorf("%s: reads after a state transfer: %v, want %v", name, got, test.transferred)
		}
	}
}
