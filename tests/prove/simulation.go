package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// corePackages are the packages of raft, storage and membership.
var corePackages = []string{
	"raftnode", "raftnode/transport", "raftnode/wal", "mvcc", "mvcc/index",
	"backend", "backend/internal/boltfile", "backend/internal/dbfile", "backend/internal/trust",
	"server/cluster/boot", "server/state/membership", "server/cluster/reconfig",
	"server/cluster/selfcheck", "server/cluster/joining",
}

// excuse is a reason why the simulation need not catch a mutation.
type excuse int

const (
	// onlyCosts means that the mutation harms neither safety nor progress. It costs time, memory or space, or changes
	// a report.
	onlyCosts excuse = iota + 1
	// needsOthers means that the harm shows only with etcd, an earlier release, TLS or a real operating system.
	needsOthers
)

// isForSimulation reports whether the simulation should catch the mutation.
func (m mutation) isForSimulation() bool {
	return m.known != "" || m.excuse == 0 && slices.Contains(corePackages, m.pkg)
}

// budget returns the processor time that the simulation gets. A busy machine therefore runs the same seeds.
func (m mutation) budget() time.Duration {
	if m.known != "" {
		return 2 * time.Minute
	}
	return time.Minute
}

func byBudget(a, b mutation) int { return cmp.Compare(a.budget(), b.budget()) }

// simulate runs the seeds from 1 on until one of them fails. replaced maps a source file to its mutated copy.
func simulate(replaced map[string]string, budget time.Duration) (outcome, error) {
	program, err := replay.Build(replaced)
	if err != nil {
		return outcome{}, err
	}
	defer program.Close()
	for seed, used := uint64(1), time.Duration(0); used < budget; seed++ {
		result, err := program.Run(context.Background(), replay.Plan{Seed: seed}, replay.Options{})
		if err != nil {
			return outcome{}, err
		}
		if used += result.Used; result.Failed {
			found := fmt.Sprintf("seed %d, after %.0f s: %.100s", seed, used.Seconds(), result.Cause())
			return outcome{failed: []string{found}}, nil
		}
	}
	return outcome{}, nil
}
