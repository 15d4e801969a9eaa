package steps

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// killAtStart kills a member while it starts. It tests the first start, and a start after a crash in the middle of a
// defragmentation. The next start must succeed.
func killAtStart(t *testing.T) {
	t.Parallel()
	killStarts(t, "the first start", func(string) {}, map[string]string{})
	v := start(t, 1, 1)
	v.load.Stop()
	want := contents(t, v.m)
	_, hit := v.dieAt(moment{"rename data/member/snap/db.tmp.# to data/member/snap/db", 1}, v.maintenance(schedulepb.Kind_DEFRAG, nil))
	if !hit {
		t.Fatal("the defragmentation ended before the kill")
	}
	killStarts(t, "a start after a crash", func(dir string) {
		memberfiles.Copy(t, v.m.DataDir, dir)
	}, want, "--initial-advertise-peer-urls="+v.m.PeerURL, "--initial-cluster=m0="+v.m.PeerURL)
}

func killStarts(t *testing.T, name string, prepare func(dir string), want map[string]string, flags ...string) {
	t.Helper()
	end := time.Now().Add(longrun.Length(t, 0) / 30)
	root, peer := t.TempDir(), "http://"+ports.Address(t)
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
		for key, value := range contents(t, v.m) {
			if want[key] != value {
				t.Errorf("%s has the wrong value", key)
			}
		}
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
