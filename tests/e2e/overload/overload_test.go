// Package overload runs the scenarios of tests/support/overload, and judges their outcomes.
package overload

import (
	"os"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/overload"
)

// TestOverload runs every scenario against Upkeep, or against the program in UPKEEP_OVERLOAD_PROGRAM. The scenarios
// share a cluster until one of them fails. At the end, all members are killed and must start again from the logs that
// the scenarios have left.
func TestOverload(t *testing.T) {
	program := os.Getenv("UPKEEP_OVERLOAD_PROGRAM")
	if program == "" {
		program = proc.Build(t, "upkeep")
	}
	size := overload.Small
	if longrun.Asked(t) {
		size = overload.Full
	}
	var c *overload.Cluster
	for i, s := range overload.Scenarios() {
		if s.Measured || i%3 != 0 && !longrun.Asked(t) { // the gate has time for a third of them
			continue
		}
		if c == nil {
			c = overload.Start(t, []string{program}, size)
		}
		if !t.Run(s.Name, func(t *testing.T) { judge(t, size, c.Run(t, s)) }) {
			c.Kill()
			c = nil
		}
	}
	if c == nil {
		return
	}
	c.Kill()
	c.Restart()
}

func judge(t *testing.T, size overload.Size, o *overload.Outcome) {
	t.Log(o)
	for _, fault := range o.Faults {
		t.Error(fault)
	}
	for _, member := range o.Dead {
		t.Error(member)
	}
	// A busy machine can cause an election, too. The tests of overload in raftnode show in virtual time that the leader stays.
	if o.Elections > 0 && longrun.Asked(t) {
		t.Errorf("the scenario caused %d elections, want none", o.Elections)
	}
	if !o.Enforced && o.PeakBytes > size.MemoryBytes {
		t.Errorf("a member used %d MiB, but its limit is %d MiB", o.PeakBytes>>20, size.MemoryBytes>>20)
	}
}
