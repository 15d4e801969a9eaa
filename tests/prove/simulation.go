package main

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/tests/internal/replay"
)

// corePackages are the packages of raft, storage and membership.
var corePackages = []string{
	"raftnode", "raftnode/transport", "raftnode/wal", "backend", "backend/internal/boltfile", "mvcc", "mvcc/index",
	"server/boot", "server/member", "server/membership", "server/selfcheck", "server/internal/founding", "server/internal/joining",
}

func (m mutation) isInCore() bool { return slices.Contains(corePackages, path.Dir(m.file)) }

// simulatedFor is the processor time that the simulation gets for one mutation. A busy machine therefore runs the same seeds.
const simulatedFor = time.Minute

// simulate runs the seeds from 1 on until one of them fails. replaced maps a source file to its mutated copy.
func simulate(replaced map[string]string) (outcome, error) {
	program, err := replay.Build(replaced)
	if err != nil {
		return outcome{}, err
	}
	defer program.Close()
	for seed, used := uint64(1), time.Duration(0); used < simulatedFor; seed++ {
		result, err := program.Run(context.Background(), replay.Plan{Seed: seed}, replay.Options{})
		if err != nil {
			return outcome{}, err
		}
		if result.Failed {
			return outcome{failed: []string{fmt.Sprintf("seed %d: %.100s", seed, result.Cause())}}, nil
		}
		used += result.Used
	}
	return outcome{}, nil
}
