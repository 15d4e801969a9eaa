package stall

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func timeToPass(g *Gates, s Stage) time.Duration {
	start := time.Now()
	g.Pass(s)
	return time.Since(start)
}

func TestGateStopsOnlyItsStage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var g Gates
		g.Close(Log, time.Minute)
		g.Close(Log, time.Second)
		if took := timeToPass(&g, Applier) + timeToPass(nil, Log); took != 0 {
			t.Errorf("open gates have taken %v", took)
		}
		if left := g.Left(); left != time.Minute {
			t.Errorf("%v are left, want the longer of the two stalls", left)
		}
		time.AfterFunc(time.Second, func() { g.Close(Log, time.Minute) })
		if took := timeToPass(&g, Log); took != time.Minute+time.Second {
			t.Errorf("a stall that was extended to 1m1s has taken %v", took)
		}
	})
}

func TestOpenEndsStalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var g Gates
		g.Close(Commit, time.Minute)
		time.AfterFunc(time.Second, g.Open)
		if took := timeToPass(&g, Commit); took != time.Second || g.Left() != 0 {
			t.Errorf("a stall that was ended after 1s has taken %v, and %v are left", took, g.Left())
		}
	})
}
