package main

// debtMutations let maintenance fall behind the writes.
func debtMutations() []mutation {
	return []mutation{{
		what:    "debt: a backup on a full disk blocks all other maintenance",
		file:    "backend/failed_commit.go",
		old:     "failure = b.Err()",
		mutated: "",
		tests:   []suite{{"tests/simulation", "TestBackupEndsOnFullDisk"}},
	}, {
		what:    "debt: a member that applies no entries keeps its task open",
		file:    "server/maintenance/watch.go",
		old:     "time.Since(start) >= w.agent.cfg.Timing.Abandon",
		mutated: "time.Since(start) < 0",
		tests:   []suite{{"server/maintenance", "TestAgentGivesUpItsFirstReport"}},
	}, {
		what:    "debt: the share of a job ignores the debt",
		file:    "backend/pace/debt.go",
		old:     ", g.ledger.pressure())",
		mutated: ", 0)",
		tests:   []suite{{"backend/pace", "TestDebtLevelsOff"}},
	}, {
		what:    "debt: writes claim no time",
		file:    "backend/pace/debt.go",
		old:     "\tg.ledger.claimed.sum.Add(claim)\n",
		mutated: "",
		tests:   []suite{{"backend/pace", "TestWritesClaimTime"}},
	}, {
		what:    "debt: a slow reader delays writes",
		file:    "backend/pace/debt.go",
		old:     "if d.excused && !full {",
		mutated: "if false {",
		tests:   []suite{{"backend/pace", "TestExcusedDebt"}},
	}, {
		what:    "debt: writes never slow down",
		file:    "backend/backend.go",
		old:     "\tb.cfg.Pace.Delay()\n",
		mutated: "",
		tests:   []suite{{"tests/virtual/maintenance", "TestWritesWaitForCompactions"}},
	}, {
		what:    "debt: puts do not wait for the pages of a compaction",
		file:    "backend/room.go",
		old:     "for b.freeing.Load() > 0",
		mutated: "for false",
		tests:   []suite{{"tests/virtual/maintenance", "TestPutsWaitForCompactedSpace"}},
	}, {
		what:    "debt: a slow snapshot fills the quota",
		file:    "backend/snapshot.go",
		old:     "held-before > max(",
		mutated: "false && held > max(",
		tests:   []suite{{"tests/virtual/maintenance", "TestTasksEndUnderWrites"}},
	}, {
		what:    "debt: late leases are revoked at the usual rate",
		file:    "mvcc/lease/loop.go",
		old:     "l.cfg.MostLate == 0",
		mutated: "true",
		tests:   []suite{{"tests/virtual/maintenance", "TestRevocationsKeepUp"}},
	}, {
		what:    "debt: few revocations share a log entry",
		file:    "server/internal/leases/leases.go",
		old:     "maxRevokesInFlight = 4096",
		mutated: "maxRevokesInFlight = 16",
		tests:   []suite{{"tests/virtual/maintenance", "TestRevocationsKeepUp"}},
	}, {
		what:    "debt: waiting compactions run one by one",
		excuse:  onlyCosts,
		file:    "mvcc/compactor.go",
		old:     "case 2:",
		mutated: "case -1:",
		tests:   []suite{{"mvcc", "TestWaitingCompactionsMerge"}},
	}, {
		what:    "debt: a compaction skips half of a split leaf",
		file:    "mvcc/index/tree.go",
		old:     "tidyUntil: s.leaf.tidyUntil",
		mutated: "tidyUntil: math.MaxInt64",
		tests:   []suite{{"mvcc/index", "TestDropAgreesWithCompact"}},
	}, {
		what:    "debt: a compaction skips a deleted key",
		file:    "mvcc/index/index.go",
		old:     "\ts.leaf.tidyUntil = min(s.leaf.tidyUntil, rev.Main)\n",
		mutated: "",
		tests:   []suite{{"mvcc/index", "TestDropAgreesWithCompact"}},
	}, {
		what:    "debt: a copy under load is larger than the original",
		excuse:  onlyCosts,
		file:    "backend/copy.go",
		old:     " || bytes.Compare(k, c.loadUpTo) > 0",
		mutated: "",
		tests:   []suite{{"backend", "TestCopyReusesPages"}},
	}, {
		what:    "harm: a piece of a compaction rewrites any number of pages",
		file:    "backend/piece.go",
		old:     "n < len(keys)",
		mutated: "n < 0",
		tests:   []suite{{"backend", "TestPiecesFit"}},
	}, {
		what:    "harm: a piece that has failed keeps its size",
		file:    "backend/piece.go",
		old:     ">>w.piece.failures",
		mutated: "",
		tests:   []suite{{"backend", "TestFailedPieceGetsSmaller"}},
	}, {
		what:    "harm: leases expire during the backlog of a new leader",
		file:    "server/internal/leases/leases.go",
		old:     "l.Node.AppliedTerm() < now",
		mutated: "false",
		tests:   []suite{{"tests/simulation", "TestUnevenData"}},
	}, {
		what:    "harm: a restart forgets that the alarm was for the disk",
		file:    "server/internal/nospace/disk.go",
		old:     "g.forDisk.Store(true)",
		mutated: "",
		tests:   []suite{{"tests/virtual/maintenance", "TestAlarmEndsWithTheFullDisk"}},
	}, {
		what:    "room: a member raises the alarm although its data fits",
		file:    "server/internal/nospace/nospace.go",
		old:     "g.outgrown() && !g.MakesRoom(ctx, 0)",
		mutated: "g.outgrown()",
		tests:   []suite{{"tests/virtual/maintenance", "TestWritesThatFit"}},
	}, {
		what:    "room: a member that is down blocks the recovery",
		file:    "server/maintenance/recover.go",
		old:     "(f.Unhealthy == NoAnswer || ",
		mutated: "(",
		tests:   []suite{{"tests/virtual/maintenance", "TestRecoveryWithAMemberDown"}},
	}, {
		what:    "room: a pause is ignored",
		file:    "server/maintainer/room.go",
		old:     " && s.Paused == nil",
		mutated: "",
		tests:   []suite{{"tests/virtual/maintenance", "TestNoRoomIsMadeInAPause"}},
	}, {
		what:    "room: the account misses the space inside pages",
		file:    "backend/sample.go",
		old:     "p.unused[step] = unused / heads",
		mutated: "p.unused[step] = 0 * unused",
		tests:   []suite{{"mvcc", "TestAccount"}},
	}, {
		what:    "room: a defragmentation writes leaves that bbolt splits",
		file:    "backend/internal/boltfile/leaves.go",
		old:     "stableKeys = 4",
		mutated: "stableKeys = 16",
		tests:   []suite{{"backend/internal/boltfile", "TestDeletionsNeedNoPages"}},
	}, {
		what:    "room: a backup gives way every time, and never completes",
		file:    "server/maintenance/give_way.go",
		old:     "!gaveWay(newestOutcome(s, s.Open.GetKind()))",
		mutated: "true",
		tests:   []suite{{"tests/virtual/maintenance", "TestBackupGivesWay"}},
	}}
}
