package inspect_test

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestRaft: the leader reports the progress of every member, even of one that is disconnected.
func TestRaft(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		leader := c.Leader()
		var away *cluster.Member
		for _, m := range c.Members() {
			if m != leader {
				away = m
			}
		}
		c.Put("k", "v")
		c.WaitApplied()
		c.Partition(away)
		c.Put("k", "w")
		time.Sleep(10 * time.Second)
		resp, err := insides(leader).Raft(t.Context(), &inspectpb.RaftRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if resp.Role != "leader" || resp.Quorum != 2 || resp.Voters != 3 || resp.LastIndex < resp.Committed || len(resp.Peers) != 3 {
			t.Errorf("%v", resp)
		}
		for _, p := range resp.Peers {
			if lags := p.Match < resp.LastIndex; lags != (p.Name == away.Name) || p.Active == lags {
				t.Errorf("%s is disconnected, but the leader reports %v", away.Name, p)
			}
		}
		cut, err := insides(away).Raft(t.Context(), &inspectpb.RaftRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if since := time.Since(time.Unix(0, cut.LeaderlessSince)); since < 5*time.Second || since > 10*time.Second || resp.LeaderlessSince != 0 {
			t.Errorf("%s was disconnected 10 s ago, but has had no leader for %s; the leader reports %d", away.Name, since, resp.LeaderlessSince)
		}
		c.Heal()
	})
}

// TestSmallChanges: the origin and the account follow changes that leave the size of the file as it is.
func TestSmallChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		check := func(hasHistory bool, defragmentations int64) {
			t.Helper()
			time.Sleep(200 * time.Millisecond) // until the commit
			file, err := insides(m).File(t.Context(), &inspectpb.FileRequest{})
			if err != nil || file.Account.History > 0 != hasHistory {
				t.Fatalf("the account is %v: %v", file.GetAccount(), err)
			}
			meta, err := insides(m).Page(t.Context(), &inspectpb.PageRequest{})
			o := meta.GetOrigin()
			if err != nil || o.Replacements != defragmentations || o.Defragmented != (defragmentations > 0) {
				t.Fatalf("the origin is %v: %v", o, err)
			}
		}
		c.Put("k", "v")
		check(false, 0)
		c.Put("k", "w")
		check(true, 0)
		if _, err := m.Client().Compact(t.Context(), 3, clientv3.WithCompactPhysical()); err != nil {
			t.Fatal(err)
		}
		for i := range int64(2) {
			check(false, i)
			if _, err := m.Client().Defragment(t.Context(), m.Client().Endpoints()[0]); err != nil {
				t.Fatal(err)
			}
		}
		check(false, 2)
	})
}

// TestRemovedChanges: the number that History predicts for a compaction is the number of changes that then go.
func TestRemovedChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		for i := range 40 {
			key := fmt.Sprint("k", i%7)
			c.Put(key, "v")
			if i%3 == 0 || i > 36 {
				if _, err := m.Client().Delete(t.Context(), key); err != nil {
					t.Fatal(err)
				}
			}
		}
		ask := func(r *inspectpb.HistoryRequest) (listed, removed int64) {
			t.Helper()
			resp, err := insides(m).History(t.Context(), r)
			if err != nil {
				t.Fatal(err)
			}
			for _, key := range resp.Keys {
				listed += int64(len(key.Changes))
			}
			return listed, resp.GetRemovedChanges()
		}
		for _, rev := range []int64{2, 3, 4, 20, 21, 22, m.Server().Revision() - 1, m.Server().Revision()} {
			all, _ := ask(&inspectpb.HistoryRequest{})
			_, ofAll := ask(&inspectpb.HistoryRequest{CompactRevision: rev, KeyLimit: 1, ChangeLimit: 1})
			one, ofOne := ask(&inspectpb.HistoryRequest{CompactRevision: rev, Key: []byte("k3")})
			c.Compact(rev)
			allLeft, _ := ask(&inspectpb.HistoryRequest{})
			oneLeft, _ := ask(&inspectpb.HistoryRequest{Key: []byte("k3")})
			if ofAll != all-allLeft || ofOne != one-oneLeft {
				t.Errorf("at revision %d, %d changes went, and %d of k3, but the prediction was %d and %d",
					rev, all-allLeft, one-oneLeft, ofAll, ofOne)
			}
		}
	})
}

// TestWriters: every member reports the clients of all members.
func TestWriters(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		for i, m := range c.Members() {
			for range 10 * (3 - i) {
				if _, err := m.Client().Put(t.Context(), "/app/"+m.Name, "value"); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, m := range c.Members() {
			resp, err := insides(m).Writers(t.Context(), &inspectpb.WritersRequest{Limit: 2})
			if err != nil {
				t.Fatal(err)
			}
			if len(resp.Writers) != 2 || resp.Total != 3 || len(resp.Missing) > 0 {
				t.Fatalf("%s: %v", m.Name, resp)
			}
			if w := resp.Writers[0]; w.Member != c.Member(0).Name || string(w.Prefix) != "/app/" || w.Writes != 30 || w.WritesPerSecond != 3 || w.Client == "" {
				t.Errorf("%s: the client that wrote the most is %v", m.Name, w)
			}
		}
	})
}

// TestWatchers: each watcher is listed with the address of its client.
func TestWatchers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("k", "v")
		m := c.Member(0)
		<-m.Client().Watch(t.Context(), "k", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		resp, err := insides(m).Watchers(t.Context(), &inspectpb.WatchersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if len(resp.Watchers) != 1 || resp.Total != 1 || resp.Streams != 1 {
			t.Fatalf("%v", resp)
		}
		w := resp.Watchers[0]
		if string(w.Key) != "k" || string(w.RangeEnd) != "l" || w.NextRevision != 3 || w.State != "live" || w.Client == "" {
			t.Errorf("%v", w)
		}
	})
}

// TestLeases checks that the leader reports the remaining TTLs. The other members must report the full TTLs: if one of them became the
// leader, all TTLs would start again. All members must name the leader.
func TestLeases(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		granted, err := c.Client().Grant(t.Context(), 100)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Client().Put(t.Context(), "k", "v", clientv3.WithLease(granted.ID)); err != nil {
			t.Fatal(err)
		}
		c.WaitApplied()
		time.Sleep(40 * time.Second)
		leader := c.Leader()
		for _, m := range c.Members() {
			resp, err := insides(m).Leases(t.Context(), &inspectpb.LeasesRequest{})
			if err != nil {
				t.Fatal(err)
			}
			if len(resp.Leases) != 1 || resp.Total != 1 || resp.LeaderName != leader.Name {
				t.Fatalf("%s: %v", m.Name, resp)
			}
			l := resp.Leases[0]
			least, most := int64(100_000), int64(100_000)
			if m == leader {
				least, most = 55_000, 61_000
			}
			if l.Remaining < least || l.Remaining > most || l.Granted != 100 || fmt.Sprintf("%s", l.Keys) != "[k]" || l.Id != int64(granted.ID) {
				t.Errorf("%s, leader %s: %v", m.Name, leader.Name, l)
			}
		}
	})
}

// TestBadInput: invalid requests are rejected with an error that names the invalid value.
func TestBadInput(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		service := insides(c.Member(0))
		_, below := service.Log(t.Context(), &inspectpb.LogRequest{Limit: -1})
		_, above := service.Log(t.Context(), &inspectpb.LogRequest{Limit: 1 << 40})
		_, behind := service.Log(t.Context(), &inspectpb.LogRequest{FirstIndex: 1 << 60})
		_, watchers := service.Watchers(t.Context(), &inspectpb.WatchersRequest{Limit: -1})
		_, keys := service.Leases(t.Context(), &inspectpb.LeasesRequest{KeyLimit: 1 << 40})
		_, compaction := service.History(t.Context(), &inspectpb.HistoryRequest{CompactRevision: -1})
		for err, code := range map[error]codes.Code{
			below: codes.InvalidArgument, above: codes.InvalidArgument, behind: codes.OutOfRange, watchers: codes.InvalidArgument,
			keys: codes.InvalidArgument, compaction: codes.InvalidArgument,
		} {
			if status.Code(err) != code {
				t.Errorf("%v, want code %v", err, code)
			}
		}
	})
}
