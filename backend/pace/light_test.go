package pace

import (
	"runtime"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestRestsUnderLightLoad(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	for name, test := range map[string]struct {
		load  func(*Governor)
		spare bool
	}{
		"a few requests":   {func(*Governor) {}, true},
		"one in progress":  {(*Governor).Begin, true},
		"a queue":          {func(g *Governor) { g.inFlight.Add(2) }, false},
		"many short reads": {func(g *Governor) { g.requests.sum.Add(2 * lightPerSecond) }, false},
		"a busy follower":  {func(g *Governor) { g.Wrote(lightPerSecond+100, 0) }, false},
		"a second job":     {func(g *Governor) { g.jobs.Add(1) }, false},
		"a shared process": {func(g *Governor) { g.ownProcess = false }, false},
		"reads from disk":  {func(g *Governor) { g.diskReads.changed.Store(true) }, false},
		"a limit for CPU":  {func(g *Governor) { g.cpuLimit = &cpuLimit{read: func() bool { return true }} }, false},
	} {
		virtual.Test(t, func(t *testing.T) {
			g := New(false)
			job := g.Start(Sizes{First: 1, Most: 8})
			g.ownProcess, g.hasProcessors = true, false
			g.cpuLimit.read = func() bool { return false }
			g.load()
			time.Sleep(time.Second)                       // the time over which the rates are measured, and the job's first chunk
			g.diskReads.recent(func() int64 { return 0 }) // instead of the reads of the test's own process
			g.Begin()
			g.End()
			test.load(g)
			want := test.spare && processors() > 1
			if got := g.HasSpareProcessor(); got != want {
				t.Errorf("%s: HasSpareProcessor is %v", name, got)
			}
			began := time.Now()
			err := job.Rest(t.Context())
			if rest := time.Since(began); err != nil || (rest == 0) != want || job.Size() != 1 {
				t.Errorf("%s: rested for %v (%v), and the next chunk has size %d", name, rest, err, job.Size())
			}
		})
	}
}
