package adoption

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
)

// patience is the timeout for requests to a cluster.
const patience = 60 * time.Second

// state is the state and the history of a cluster, as its members report them.
type state struct {
	revision, compacted int64
	hashes              map[int64]uint32 // HashKV at every readable revision, starting with the compacted one
	leases              map[int64]string
	alarms, members     []string
	users, roles        []string
}

// stateOf reads the state from the first member. It also compares the hashes of all members, which must be equal.
func stateOf(t *testing.T, c *proc.Cluster, auth ...string) state {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := clientAs(t, c.Members[0], auth...)
	if _, err := client.Get(ctx, "x"); err != nil {
		t.Fatal(err)
	}
	s := state{hashes: map[int64]uint32{}, leases: map[int64]string{}}
	newest, err := client.HashKV(ctx, c.Members[0].ClientURL, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.revision, s.compacted = newest.Header.Revision, newest.CompactRevision
	for _, m := range c.Members {
		one := clientAs(t, m, auth...)
		if _, err := one.Get(ctx, "x"); err != nil {
			t.Fatal(err)
		}
		for rev := max(s.compacted+1, 1); rev <= s.revision; rev++ {
			hash, err := one.HashKV(ctx, m.ClientURL, rev)
			if err != nil {
				t.Fatalf("%s: HashKV at %d: %v", m.Name, rev, err)
			}
			if other, known := s.hashes[rev]; known && other != hash.Hash {
				t.Fatalf("%s has a different hash than the previous member at revision %d", m.Name, rev)
			}
			s.hashes[rev] = hash.Hash
		}
	}
	s.read(t, ctx, client)
	return s
}

func (s *state) read(t *testing.T, ctx context.Context, client *clientv3.Client) {
	t.Helper()
	leases, err := client.Leases(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range leases.Leases {
		one, err := client.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys())
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(one.Keys, func(a, b []byte) int { return strings.Compare(string(a), string(b)) })
		s.leases[int64(l.ID)] = fmt.Sprintf("%d s for %q", one.GrantedTTL, one.Keys)
	}
	members, err := client.MemberList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members.Members {
		s.members = append(s.members, fmt.Sprintf("%x %s %v %v %v", m.ID, m.Name, m.PeerURLs, m.ClientURLs, m.IsLearner))
	}
	alarms, err := client.AlarmList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range alarms.Alarms {
		s.alarms = append(s.alarms, fmt.Sprintf("%x %s", a.MemberID, a.Alarm))
	}
	users, err := client.UserList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range users.Users {
		user, err := client.UserGet(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		s.users = append(s.users, fmt.Sprint(name, user.Roles))
	}
	roles, err := client.RoleList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range roles.Roles {
		role, err := client.RoleGet(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		s.roles = append(s.roles, fmt.Sprint(name, role.Perm))
	}
	slices.Sort(s.members)
	slices.Sort(s.alarms)
}

// compare checks that got contains everything in want, except for writes beyond the last acknowledged revision.
func compare(t *testing.T, want, got state, acknowledged int64) {
	t.Helper()
	if want.compacted != got.compacted {
		t.Errorf("compacted at revision %d, want %d", got.compacted, want.compacted)
	}
	if got.revision < acknowledged || want.revision < acknowledged {
		t.Errorf("revision %d, previously %d, and revision %d was acknowledged", got.revision, want.revision, acknowledged)
	}
	same := 0
	for rev, hash := range want.hashes {
		if rev > acknowledged {
			continue
		}
		same++
		if got.hashes[rev] != hash {
			t.Errorf("the hash at revision %d is %d, want %d", rev, got.hashes[rev], hash)
		}
	}
	if same < 10 {
		t.Errorf("only %d revisions could be compared", same)
	}
	if !maps.Equal(want.leases, got.leases) {
		t.Errorf("leases %v, want %v", got.leases, want.leases)
	}
	for _, pair := range [][3]any{
		{"members", want.members, got.members}, {"alarms", want.alarms, got.alarms},
		{"users", want.users, got.users}, {"roles", want.roles, got.roles},
	} {
		if was, is := fmt.Sprintf("%q", pair[1]), fmt.Sprintf("%q", pair[2]); was != is {
			t.Errorf("%s are\n%s\nwant\n%s", pair[0], is, was)
		}
	}
}

func clientAs(t *testing.T, m *proc.Member, auth ...string) *clientv3.Client {
	t.Helper()
	if len(auth) == 0 {
		return m.Client()
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{m.ClientURL}, Username: auth[0], Password: auth[1], DialTimeout: patience,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// clone copies the directories of stopped members and makes the members use the copies.
func clone(t *testing.T, c *proc.Cluster, program string) {
	t.Helper()
	for _, m := range c.Members {
		to := m.DataDir + "-copy"
		memberfiles.Copy(t, m.DataDir, to)
		m.Replace(program, to)
	}
}

func endAll(c *proc.Cluster, kill bool) {
	if kill {
		c.Kill()
	} else {
		c.Stop()
	}
}
