package janitor

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

const (
	key, valueBytes = "key", 20_000
	history         = 50 // revisions
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustFail(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("wrong result: the error is %v, want %q", err, want)
	}
}

func open(t *testing.T, endpoints []string) *Janitor {
	t.Helper()
	tool, err := Open(endpoints)
	check(t, err)
	t.Cleanup(tool.Close)
	return tool
}

// observers returns a client of each member, for the test itself.
func observers(t *testing.T, etcd *upkeeptest.Cluster) []*clientv3.Client {
	return open(t, etcd.Client("observer")).members
}

func start(t *testing.T, flags ...string) (*upkeeptest.Cluster, *Janitor) {
	etcd := upkeeptest.Start(t, append([]string{upkeeptest.LikeEtcd}, flags...)...)
	return etcd, open(t, etcd.Client("tool"))
}

// startWithHistory returns a cluster whose files consist mostly of old revisions.
func startWithHistory(t *testing.T) (*upkeeptest.Cluster, *Janitor) {
	etcd, tool := start(t)
	check(t, write(t, etcd, history))
	return etcd, tool
}

// write writes the key n times.
func write(t *testing.T, etcd *upkeeptest.Cluster, n int) (err error) {
	for client := observers(t, etcd)[0]; n > 0 && err == nil; n-- {
		_, err = client.Put(t.Context(), key, strings.Repeat("x", valueBytes))
	}
	return err
}

// fill writes until NOSPACE is raised. The compaction makes all members commit, so that their sizes are current.
func fill(t *testing.T, etcd *upkeeptest.Cluster) {
	t.Helper()
	mustFail(t, write(t, etcd, 10_000), rpctypes.ErrNoSpace)
	etcd.Compact()
}

func mustHaveKey(t *testing.T, etcd *upkeeptest.Cluster) {
	t.Helper()
	found, err := observers(t, etcd)[0].Get(t.Context(), key)
	if check(t, err); found.Count == 0 || found.Kvs[0].Version != history {
		t.Fatal("wrong result: the last write is lost")
	}
}

func mustBeSmall(t *testing.T, etcd *upkeeptest.Cluster) {
	t.Helper()
	for i, m := range observers(t, etcd) {
		s, err := m.Status(t.Context(), m.Endpoints()[0])
		if check(t, err); s.DbSize > history*valueBytes/2 {
			t.Errorf("wrong result: m%d was not defragmented, and has %d bytes", i+1, s.DbSize)
		}
	}
}

// mustHaveTakenTurns reads the timeline, because polling the members could miss an overlap on a busy machine.
func mustHaveTakenTurns(t *testing.T, etcd *upkeeptest.Cluster) {
	t.Helper()
	if strings.Contains(etcd.Timeline(), "were defragmented at the same time") {
		t.Fatal("wrong result: several members were blocked at once")
	}
}
