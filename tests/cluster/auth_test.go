package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// cheapPasswords lowers the bcrypt cost, so that hashing passwords does not slow the test down.
func cheapPasswords() cluster.Option {
	return cluster.Configure(func(c *config.Config) { c.BcryptCost = 4 })
}

// enableUsers enables authentication with two users: root, and ann, who may read and write the keys below "ann/".
func enableUsers(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	ctx, client := t.Context(), c.Client()
	_, err := client.UserAdd(ctx, "root", "rpw")
	must(t, err)
	_, err = client.UserGrantRole(ctx, "root", "root")
	must(t, err)
	_, err = client.UserAdd(ctx, "ann", "apw")
	must(t, err)
	_, err = client.RoleAdd(ctx, "ann")
	must(t, err)
	_, err = client.RoleGrantPermission(ctx, "ann", "ann/", "ann0", clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	_, err = client.UserGrantRole(ctx, "ann", "ann")
	must(t, err)
	_, err = client.AuthEnable(ctx)
	must(t, err)
}

// login returns a context with a token that member m issued.
func login(t *testing.T, m *cluster.Member, name, password string) context.Context {
	t.Helper()
	resp, err := m.Client().Authenticate(t.Context(), name, password)
	if err != nil {
		t.Fatalf("%s at %s: %v", name, m.Name, err)
	}
	return metadata.AppendToOutgoingContext(t.Context(), "token", resp.Token)
}

// plain returns a KV client without the retry logic of clientv3, which would authenticate again on its own.
func plain(m *cluster.Member) pb.KVClient { return pb.NewKVClient(m.Client().ActiveConnection()) }

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if got := rpctypes.Error(err); !errors.Is(got, want) && fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

// A token is valid on every member as soon as one member has issued it. When the user's password changes, every member
// refuses it.
func TestTokensAtEveryMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		enableUsers(t, c)
		for i := range 3 {
			ann := login(t, c.Member(i), "ann", "apw")
			for _, m := range c.Members() {
				_, err := plain(m).Put(ann, &pb.PutRequest{Key: []byte("ann/k"), Value: []byte(m.Name)})
				wantErr(t, "put at "+m.Name, err, nil)
				resp, err := plain(m).Range(ann, &pb.RangeRequest{Key: []byte("ann/k")})
				if err != nil || string(resp.Kvs[0].Value) != m.Name {
					t.Fatalf("range at %s: %v, %v", m.Name, resp, err)
				}
				_, err = plain(m).Range(ann, &pb.RangeRequest{Key: []byte("x")})
				wantErr(t, "range of a key without permission", err, rpctypes.ErrPermissionDenied)
			}
		}
		ann, root := login(t, c.Member(0), "ann", "apw"), login(t, c.Member(1), "root", "rpw")
		if _, err := c.Member(2).Client().UserChangePassword(root, "ann", "other"); err != nil {
			t.Fatal(err)
		}
		for _, m := range c.Members() {
			// The read is linearizable, so it sees the password change on whichever member it runs.
			_, err := plain(m).Range(ann, &pb.RangeRequest{Key: []byte("ann/k")})
			wantErr(t, "revoked token at "+m.Name, err, rpctypes.ErrInvalidAuthToken)
		}
		login(t, c.Member(2), "ann", "other")
	})
}

// Each use of a token restarts its TTL. When the TTL has passed without use, the member refuses the token. A restart changes nothing.
func TestTokenLife(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords(), cluster.Members(1), cluster.Heartbeat(time.Second),
			cluster.Configure(func(c *config.Config) { c.AuthTokenTTLSeconds = 60 }))
		enableUsers(t, c)
		m := c.Member(0)
		ann := login(t, m, "ann", "apw")
		get := func() error {
			_, err := plain(m).Range(ann, &pb.RangeRequest{Key: []byte("ann/k")})
			return err
		}
		for range 5 {
			time.Sleep(50 * time.Second)
			wantErr(t, "a token in use", get(), nil)
		}
		time.Sleep(61 * time.Second)
		wantErr(t, "an idle token", get(), rpctypes.ErrInvalidAuthToken)
		ann = login(t, m, "ann", "apw")
		m.Kill()
		m.Restart()
		wantErr(t, "a token from before the restart", get(), nil)
		m.Stop()
		time.Sleep(61 * time.Second)
		m.Restart()
		wantErr(t, "a token that expired before the restart", get(), rpctypes.ErrInvalidAuthToken)
	})
}

// A client uses its token on one member only. When that member fails, the client can continue on another one, even if that one has
// restarted. A change of the password ends the token everywhere.
func TestTokenOutlivesItsMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords(), cluster.Heartbeat(time.Second),
			cluster.Configure(func(c *config.Config) { c.AuthTokenTTLSeconds = 120 }))
		enableUsers(t, c)
		used, other := c.Member(0), c.Member(1)
		ann := login(t, used, "ann", "apw")
		get := func(m *cluster.Member) error {
			_, err := plain(m).Range(ann, &pb.RangeRequest{Key: []byte("ann/k"), Serializable: true}) // needs no leader
			return err
		}
		for range 4 {
			time.Sleep(40 * time.Second)
			wantErr(t, "a token in use", get(used), nil)
		}
		time.Sleep(20 * time.Second)
		other.Restart()
		used.Kill()
		wantErr(t, "on another member", get(other), nil)
		used.Restart()
		wantErr(t, "after the restart", get(used), nil)
		root := login(t, other, "root", "rpw")
		if _, err := other.Client().UserChangePassword(root, "ann", "new"); err != nil {
			t.Fatal(err)
		}
		c.WaitApplied()
		for _, m := range c.Members() {
			wantErr(t, "after a change of the password", get(m), rpctypes.ErrInvalidAuthToken)
		}
		used.Kill()
		used.Restart()
		wantErr(t, "after a change of the password and a restart", get(used), rpctypes.ErrInvalidAuthToken)
	})
}

// With authentication, leases still expire, although no user requests their revocation. Followers forward lease
// requests to the leader. A user who may not write a key can neither keep the key's lease alive, nor revoke it, nor
// list its keys.
func TestLeasesOfUsers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		client := c.Follower().Client()
		mine, err := client.Grant(t.Context(), 10)
		must(t, err)
		others, err := client.Grant(t.Context(), 10)
		must(t, err)
		for key, id := range map[string]clientv3.LeaseID{"ann/k": mine.ID, "x": others.ID} {
			if _, err := client.Put(t.Context(), key, "", clientv3.WithLease(id)); err != nil {
				t.Fatal(err)
			}
		}
		enableUsers(t, c)
		follower := c.Follower()
		ann := login(t, follower, "ann", "apw")
		leases := pb.NewLeaseClient(follower.Client().ActiveConnection())
		renew := func(ctx context.Context, id clientv3.LeaseID) error {
			stream, err := leases.LeaseKeepAlive(ctx)
			if err != nil {
				return err
			}
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}); err != nil {
				return err
			}
			_, err = stream.Recv()
			return err
		}
		_, err = leases.LeaseRevoke(ann, &pb.LeaseRevokeRequest{ID: int64(others.ID)})
		wantErr(t, "revoking a lease without permission", err, rpctypes.ErrPermissionDenied)
		_, err = leases.LeaseTimeToLive(ann, &pb.LeaseTimeToLiveRequest{ID: int64(others.ID), Keys: true})
		wantErr(t, "listing the keys of a lease without permission", err, rpctypes.ErrPermissionDenied)
		_, err = leases.LeaseLeases(ann, &pb.LeaseLeasesRequest{})
		wantErr(t, "all leases", err, rpctypes.ErrPermissionDenied)
		wantErr(t, "keep-alive of a lease without permission", renew(ann, others.ID), rpctypes.ErrPermissionDenied)
		_, err = plain(follower).Put(ann, &pb.PutRequest{Key: []byte("ann/k"), Lease: int64(others.ID)})
		wantErr(t, "attaching a key to a lease without permission", err, rpctypes.ErrPermissionDenied)
		for range 4 {
			time.Sleep(6 * time.Second)
			wantErr(t, "keep-alive of the user's own lease", renew(ann, mine.ID), nil)
		}
		root := login(t, follower, "root", "rpw")
		resp, err := plain(follower).Range(root, &pb.RangeRequest{Key: []byte("x")})
		if err != nil || len(resp.Kvs) != 0 {
			t.Fatalf("key of an expired lease: %v, %v", resp, err)
		}
		ttl, err := leases.LeaseTimeToLive(ann, &pb.LeaseTimeToLiveRequest{ID: int64(mine.ID), Keys: true})
		if err != nil || ttl.TTL <= 0 || len(ttl.Keys) != 1 {
			t.Fatalf("time to live of the user's own lease: %v, %v", ttl, err)
		}
	})
}

// A member that was partitioned while users changed applies those changes when it catches up.
func TestUsersOfAMemberThatWasAway(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		enableUsers(t, c)
		away := c.Follower()
		stale := login(t, away, "ann", "apw")
		c.Partition(away)
		leader := c.Leader()
		root := login(t, leader, "root", "rpw")
		if _, err := leader.Client().UserDelete(root, "ann"); err != nil {
			t.Fatal(err)
		}
		if _, err := leader.Client().UserAdd(root, "bob", "bpw"); err != nil {
			t.Fatal(err)
		}
		c.Heal()
		c.Wait("the member to catch up", func() bool { return away.Server().Applied() >= leader.Server().Applied() })
		bob := login(t, away, "bob", "bpw")
		_, err := plain(away).Range(bob, &pb.RangeRequest{Key: []byte("x"), Serializable: true})
		wantErr(t, "a user without roles", err, rpctypes.ErrPermissionDenied)
		_, err = plain(away).Range(stale, &pb.RangeRequest{Key: []byte("ann/k"), Serializable: true})
		wantErr(t, "a deleted user", err, rpctypes.ErrInvalidAuthToken)
	})
}

// A learner serves health checks and the member list, also while it has no leader. A user can log in there, and use the token for the reads that a
// learner serves.
func TestLearnerServesClientsAndProbes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		c.Put("ann/k", "v")
		time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
		learner := c.AddMember(true)
		enableUsers(t, c)
		ann := login(t, learner, "ann", "apw")
		read, err := learner.Client().Get(ann, "ann/k", clientv3.WithSerializable())
		if err != nil || len(read.Kvs) != 1 {
			t.Errorf("reading with a token of the learner: %v, %v", read, err)
		}
		if _, err := learner.Client().Authenticate(t.Context(), "ann", "wrong"); !errors.Is(err, rpctypes.ErrAuthFailed) {
			t.Errorf("login with a wrong password: %v", err)
		}
		members := pb.NewClusterClient(learner.Client().ActiveConnection())
		for _, linearizable := range []bool{true, false} {
			list, err := members.MemberList(ann, &pb.MemberListRequest{Linearizable: linearizable})
			if err != nil || len(list.Members) != 4 {
				t.Errorf("linearizable=%v: members %v, %v", linearizable, list, err)
			}
		}
		c.Partition(learner)
		time.Sleep(5 * time.Second)
		health, err := healthpb.NewHealthClient(learner.Client().ActiveConnection()).Check(t.Context(), &healthpb.HealthCheckRequest{})
		if err != nil || health.Status != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health without a leader: %v, %v", health, err)
		}
		if list, err := members.MemberList(ann, &pb.MemberListRequest{}); err != nil || len(list.Members) != 4 {
			t.Errorf("without a leader: members %v, %v", list, err)
		}
	})
}
