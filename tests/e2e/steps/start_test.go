package steps

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// killAtStart kills a member while it starts. It tests the first start, and a start after a crash in the middle of a
// defragmentation. The next start must succeed.
func killAtStart(t *testing.T) {
	t.Parallel()
	peer := "http://" + ports.Address(t)
	killStarts(t, "the first start", peer, func(string) {}, hasOnly(t, nil))
	v := start(t, 1, 1)
	v.load.Stop()
	want := contents(t, v.m)
	_, hit := v.dieAt(moment{"rename data/member/snap/db.tmp.# to data/member/snap/db", 1}, v.maintenance(schedulepb.Kind_DEFRAG, nil))
	if !hit {
		t.Fatal("the defragmentation ended before the kill")
	}
	killStarts(t, "a start after a crash", peer, func(dir string) {
		memberfiles.Copy(t, v.m.DataDir, dir)
	}, hasOnly(t, want), "--initial-advertise-peer-urls="+v.m.PeerURL, "--initial-cluster=m0="+v.m.PeerURL)
}

// killAtForcedStart kills the last one of three members while it forces a new cluster, and starts it again with the
// same flags.
func killAtForcedStart(t *testing.T) {
	t.Parallel()
	v := start(t, 3, 1)
	v.load.Stop()
	want := contents(t, v.m)
	for _, m := range v.c.Members {
		m.Kill()
	}
	prepare := func(dir string) { memberfiles.Copy(t, v.m.DataDir, dir) }
	killStarts(t, "a forced start", v.m.PeerURL, prepare, func(m *proc.Member) {
		if !maps.Equal(contents(t, m), want) {
			t.Error("the keys differ")
		}
		client := m.Client()
		defer client.Close()
		_, err := client.Get(t.Context(), "k", clientv3.WithRev(revision.DefaultBump))
		if !errors.Is(err, rpctypes.ErrCompacted) {
			t.Errorf("the revision was not raised: %v", err)
		}
		saved, _ := filepath.Glob(filepath.Join(m.DataDir, "safety", "*"))
		if len(saved) != 1 || snapshot.Verify(t.Context(), saved[0]) != nil {
			t.Errorf("want one complete safety snapshot, got %v", saved)
		}
	}, "--force-new-cluster")
}

// hasOnly returns a check that a member has no other pairs than the given ones.
func hasOnly(t *testing.T, want map[string]string) func(*proc.Member) {
	return func(m *proc.Member) {
		for key, value := range contents(t, m) {
			if want[key] != value {
				t.Errorf("%s has the wrong value", key)
			}
		}
	}
}

// killStarts kills the start of a member with the given peer URL at each step, and starts it again. prepare fills its
// data directory each time.
func killStarts(t *testing.T, name, peer string, prepare func(dir string), check func(*proc.Member), flags ...string) {
	t.Helper()
	end := time.Now().Add(longrun.Length(t, 0) / 30)
	root := t.TempDir()
	fresh := func(i int) *victim {
		dir := filepath.Join(root, fmt.Sprint(i))
		prepare(dir)
		m := proc.Prepare(t, proc.Build(t, "upkeep"), "m0", dir, peer, flags...)
		v := &victim{t: t, c: &proc.Cluster{Members: []*proc.Member{m}}}
		v.intercept(m)
		return v
	}
	v, recorded := fresh(0), steps{}
	v.watch.Ask(func(c proc.Change) bool { recorded.addAny(v.step(c)); return false })
	v.m.Restart()
	v.watch.Ask(nil)
	v.m.Kill()
	if err := v.watch.Err(); err != nil {
		t.Skipf("system calls cannot be intercepted: %v", err)
	}
	hits, moments := 0, recorded.killMoments(t)
	for i, at := range moments {
		if i >= len(recorded.names) && time.Now().After(end) {
			break
		}
		v := fresh(1 + i)
		dying := v.arm(at)
		v.m.Launch()
		v.m.ReadyOrEnded() // some steps do not occur in every run
		if v.disarm(dying) {
			hits++
		} else {
			v.m.Kill()
		}
		v.m.Restart()
		check(v.m)
		v.tidy()
		if t.Failed() {
			t.Log(v.m.Output())
		}
		v.m.Stop()
		v.checkFiles(v.m)
		if t.Failed() {
			t.Fatalf("%s failed after a kill instead of %q, occurrence %d", name, at.step, at.n)
		}
	}
	t.Logf("%s: %d kills, %d kinds of steps", name, hits, len(recorded.names))
	if hits < min(len(moments), len(recorded.names))/2 {
		t.Errorf("%s: of the moments %v, only %d occurred again", name, moments, hits)
	}
}
