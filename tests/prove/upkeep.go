package main

// upkeepMutations break repairs, maintenance and their reports.
func upkeepMutations() []mutation {
	return []mutation{{
		what:    "rebuild: the log is discarded for every image",
		file:    "server/boot/rebuild.go",
		old:     "if got.Term != termAt(r.log, got.Index) {",
		mutated: "if got.Index > 0 {",
		tests:   []suite{{"tests/virtual/integrity", "TestRebuildAtStartLosesNothing"}},
	}, {
		what:    "rebuild: an image from before the start of the log is accepted",
		file:    "server/peers/images.go",
		old:     "case resp.Index < atLeast:",
		mutated: "case resp.Index < atLeast && from == 0:",
		tests:   []suite{{"tests/virtual/integrity", "TestRebuildAtStartRefusals"}},
	}, {
		what:    "rebuild: one of two members that differ is trusted",
		file:    "server/boot/rebuild.go",
		old:     "a.SetSums(resp.Hash, resp.HashWithBump)",
		mutated: "a.SetSums(0, 0)",
		tests:   []suite{{"tests/virtual/integrity", "TestRebuildAtStartRefusals"}},
	}, {
		what:    "restore: a member that has lost the staged file does not recover",
		file:    "server/internal/startup/startup.go",
		old:     "(note.Automatic || cfg.RebuildFromPeers)",
		mutated: "cfg.RebuildFromPeers",
		tests:   []suite{{"tests/virtual/integrity", "TestOnlineRestoreWithoutTheFile$"}},
	}, {
		what:    "restore: a command that was refused because the log is plain counts as possibly applied",
		excuse:  onlyCosts,
		file:    "raftnode/outcome.go",
		old:     "ErrPlainLog, ErrRequestTooLarge",
		mutated: "ErrRequestTooLarge",
		tests:   []suite{{"tests/virtual/integrity", "TestOnlineRestoreNotInTheLog"}, {"raftnode", "TestForwardedIntoPlainLog"}},
	}, {
		what:    "restore: two attempts with the same snapshot share their files",
		file:    "snapshot/online.go",
		old:     "[]byte(rand.Text())",
		mutated: "[]byte(\"1\" + rand.Text()[:0])",
		tests:   []suite{{"snapshot", "TestOnlineFilesDiffer"}},
	}, {
		what:    "restore: a command that was lost with a leader counts as possibly applied",
		file:    "server/restore/restore.go",
		old:     "passed && err == nil && latest == earlier",
		mutated: "passed && err == nil && latest != earlier",
		tests:   []suite{{"tests/virtual/integrity", "TestOnlineRestoreNotInTheLog"}},
	}, {
		what:    "restore: the result of a restore that can no longer be stopped is replaced by the reason to stop it",
		file:    "server/maintenance/agent.go",
		old:     "errors.As(err, &final)",
		mutated: "errors.As(err, &final) && err == nil",
		tests:   []suite{{"tests/virtual/integrity", "TestOnlineRestoreNotInTheLog"}},
	}, {
		what:    "log: a command that the leader refuses for a plain log ends with a timeout",
		excuse:  onlyCosts,
		file:    "raftnode/loop.go",
		old:     "l.proposals.takeBack(m)",
		mutated: "",
		tests:   []suite{{"raftnode", "TestForwardedIntoPlainLog"}},
	}, {
		what:    "schedule: every compaction is recorded as a separate event",
		file:    "server/schedule/commands.go",
		old:     "		c.renews = true\n",
		mutated: "",
		tests:   []suite{{"server/schedule", "TestScripts"}},
	}, {
		what:    "schedule: a kind of maintenance that is always due keeps the others from starting",
		file:    "server/maintenance/coordinator.go",
		old:     "last < longestAgo {",
		mutated: "last < longestAgo && next == nil {",
		tests:   []suite{{"server/maintenance", "TestKindsTakeTurns"}},
	}, {
		what:    "restore: two restores build in the same directory",
		file:    "snapshot/restore_run.go",
		old:     "case errors.Is(err, backend.ErrLocked):\n",
		mutated: "case errors.Is(err, backend.ErrLocked):\n			return io.NopCloser(nil), nil\n		case false:\n",
		tests:   []suite{{"snapshot", "TestRestoresAtTheSameTime|TestManyRestores"}},
	}, {
		what:    "schedule: a task continues after its run was cancelled",
		file:    "server/maintenance/watch.go",
		old:     "case cancelled(now, w.task.Run):",
		mutated: "case cancelled(now, 0):",
		tests:   []suite{{"server/maintenance", "TestRunIsCancelled"}},
	}, {
		what:    "schedule: a new phase is reported only after the usual interval",
		file:    "server/maintenance/watch.go",
		old:     "if reporting || prompt >= promptReports {",
		mutated: "if prompt >= 0 {",
		tests:   []suite{{"server/maintenance", "TestPhasesAreReportedAtOnce"}},
	}, {
		what:    "backups: a store that has grown well beyond its last full backup waits for the next scheduled one",
		file:    "server/backups/worker.go",
		old:     "inUse < 2*held ||",
		mutated: "inUse > 0 ||",
		tests:   []suite{{"tests/virtual/backups", "TestFullBackupOfAStoreThatHasGrown"}},
	}}
}
