package main

// rehearsalMutations break the means with which users test how their programs cope with maintenance.
func rehearsalMutations() []mutation {
	return []mutation{{
		what:    "rehearsal: with a frozen clock, sizes lack the latest writes",
		file:    "internal/harness/engine/maintenance.go",
		old:     `_ = s.Commit(ctx)`,
		mutated: `_ = ctx`,
		tests:   []suite{{"internal/harness/engine", "TestSizesWithAFrozenClock"}},
	}, {
		what:    "rehearsal: expect misses a restore",
		file:    "internal/harness/engine/snapshots.go",
		old:     `c.test.Compare(ctx, "a restore")`,
		mutated: ``,
		tests:   []suite{{"internal/harness/engine", "TestRestore"}},
	}, {
		what:    "rehearsal: a gap leaves the watchers connected",
		file:    "internal/harness/engine/disturb.go",
		old:     `d.breakWatches(ctx, faults.Gap)`,
		mutated: ``,
		tests:   []suite{{"internal/harness/engine", "TestScheduledGap"}},
	}, {
		what:    "rehearsal: a disarm ends NOSPACE although a member is full",
		file:    "internal/harness/engine/disturb_space.go",
		old:     ` || a.Grows && len(s.state.Full) > 0`,
		mutated: ` || false`,
		tests:   []suite{{"internal/harness/engine", "TestScheduledFullCluster"}},
	}, {
		what:    "rehearsal: a test that prints an injected error is accused",
		file:    "cmd/upkeep/internal/explore/judge.go",
		old:     `case quotesError(e.Outcome, e.said):`,
		mutated: `case false:`,
		tests:   []suite{{"cmd/upkeep/internal/explore", "TestVerdicts"}},
	}, {
		what:    "rehearsal: the next test counts as a recovery",
		file:    "cmd/upkeep/internal/explore/judge.go",
		old:     `e.surplus(e.plain.label(*d.Repair)) < damaged`,
		mutated: `false`,
		tests:   []suite{{"cmd/upkeep/internal/explore", "TestVerdicts"}},
	}, {
		what:    "rehearsal: a copy keeps the policy for backups",
		file:    "internal/harness/engine/source.go",
		old:     `state.Policy.Backup, state.Policy.Members = nil, nil`,
		mutated: ``,
		tests:   []suite{{"internal/harness/engine", "TestSourceIsNotChanged"}},
	}}
}
