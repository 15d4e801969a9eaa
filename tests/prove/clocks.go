package main

// clockMutations break the handling of members with wrong clocks.
func clockMutations() []mutation {
	return []mutation{{
		what:    "clocks: a time in the future stops maintenance until that time",
		file:    "server/maintenance/clock.go",
		old:     "if recorded.Sub(now) > maxSkew {",
		mutated: "if false {",
		tests:   []suite{{"server/maintenance", "TestPlans"}, {"tests/virtual/backups", "TestClockThatWasAhead"}},
	}, {
		what:    "clocks: tasks are dated by the clock of the member that executes them",
		file:    "server/maintenance/clock.go",
		old:     "c.start.Sub(reported).Abs() > maxSkew {",
		mutated: "false {",
		tests:   []suite{{"tests/virtual/backups", "TestClocksThatDiffer"}},
	}, {
		what:    "clocks: a backup with a date in the future stays the newest one",
		file:    "snapshot/backup/clock.go",
		old:     "if m.TakenAt.Sub(now) > maxSkew {",
		mutated: "if false {",
		tests:   []suite{{"tests/virtual/backups", "TestClockThatWasAhead"}},
	}, {
		what:    "clocks: backups from virtual time lose their dates",
		file:    "snapshot/backup/clock.go",
		old:     "if latest = now; !ownClock {",
		mutated: "if latest = now; false {",
		tests:   []suite{{"snapshot/backup", "TestBackupsFromVirtualTime"}},
	}, {
		what:    "clocks: a leader whose clock is ahead deletes backups too early",
		file:    "snapshot/backup/clock.go",
		old:     "if ctx.Value(clockKey{}) != nil && i.written.Before(now) {",
		mutated: "if false {",
		tests:   []suite{{"snapshot/backup", "TestAgeByAClockThatIsAhead"}},
	}, {
		what:    "a jump of the clock expires the backups of every member",
		file:    "snapshot/backup/clock.go",
		old:     "if gap > longest {",
		mutated: "if false && gap > longest {",
		tests:   []suite{{"snapshot/backup", "TestStoreWithAClockThatIsAhead"}, {"tests/virtual/backups", "TestKeepAgeWithAClockThatIsAhead"}},
	}, {
		what:    "a leader whose clock is ahead measures the age of backups by it",
		file:    "server/backups/worker.go",
		old:     "maintenance.Now(ctx).Add(-s.ClockAhead)",
		mutated: "maintenance.Now(ctx).Add(-0 * s.ClockAhead)",
		tests:   []suite{{"tests/virtual/backups", "TestKeepAgeByTheMajority"}},
	}, {
		what:    "the clocks of the members are not compared",
		file:    "server/maintenance/wrong_clock.go",
		old:     "f.ClockAhead = max(least, 0) + min(most, 0)",
		mutated: "f.ClockAhead = 0 * (max(least, 0) + min(most, 0))",
		tests:   []suite{{"server/maintenance", "TestCompareClock"}, {"tests/virtual/maintenance", "TestWrongClockIsNamed"}},
	}, {
		what:    "clocks: a leader whose clock is ahead compacts the whole retention window",
		file:    "server/apply/timeline.go",
		old:     "if gap > 2*interval {",
		mutated: "if false {",
		tests:   []suite{{"server/apply", "TestClockAheadKeepsTheWindow"}, {"tests/virtual/maintenance", "TestRetentionUnderClocksThatDiffer"}},
	}, {
		what:    "clocks: a run on demand ends by the clock of the member that received the request",
		file:    "server/maintenance/coordinator.go",
		old:     "	return timeout - time.Since(seen)\n",
		mutated: "	return min(timeout-time.Since(seen), time.Until(time.Unix(0, run.Deadline)))\n",
		tests:   []suite{{"server/maintenance", "TestRunOfAMemberWithAnotherClock"}},
	}}
}

// serviceMutations break members that run as a service, and the storage of their backups.
func serviceMutations() []mutation {
	return []mutation{{
		what:    "service: systemd ends a member that waits for a majority",
		file:    "cmd/upkeep/service.go",
		old:     "\"EXTEND_TIMEOUT_USEC=%d\\nSTATUS=%s\", startExtension.Microseconds()",
		mutated: "\"EXTEND_TIMEOUT_USEC=%d\\nSTATUS=%s\", 0",
		tests:   []suite{{"cmd/upkeep", "TestServiceWaitsForMajority"}},
	}, {
		what:    "service: health checks of the TLS ports fill the log",
		file:    "server/tlsconfig/listener.go",
		old:     "l.ctx.Err() == nil && !isProbe(conn, err) {",
		mutated: "l.ctx.Err() == nil {",
		tests:   []suite{{"server/tlsconfig", "TestProbesAreNotReported"}},
	}, {
		what:    "service: the member makes a system call that its systemd unit forbids",
		excuse:  needsOthers,
		file:    "backend/inmemory_linux.go",
		old:     "	return mode != 0\n",
		mutated: "	return mode < 0\n",
		tests:   []suite{{"packaging/service", "TestFilter"}},
	}, {
		what:    "backups: a backup is written to the mount point of a file system that is not mounted",
		file:    "snapshot/backup/marker.go",
		old:     "if usedBefore && ",
		mutated: "if false && ",
		tests:   []suite{{"snapshot/backup", "TestMissingRepository"}, {"tests/virtual/backups", "TestUnmounted"}},
	}, {
		what:    "backups: after an interrupted backup, the cluster forgets its repository",
		file:    "server/maintenance/agent.go",
		old:     "if task.Kind != schedulepb.Kind_BACKUP || len(outcome.Details) > 0 {",
		mutated: "if true {",
		tests:   []suite{{"tests/virtual/backups", "TestUnmountedAfterAnInterruption"}},
	}, {
		what:    "backups: a large object is uploaded in too many parts",
		file:    "snapshot/backup/s3/upload.go",
		old:     "expected/plannedParts",
		mutated: "expected/plannedParts/2",
		tests:   []suite{{"snapshot/backup/s3", "TestParts"}},
	}, {
		what:    "backups: a bucket with versioning keeps deleted backups",
		file:    "snapshot/backup/s3/delete.go",
		old:     "info.VersionID == \"\" ||",
		mutated: "info.VersionID != \"\" ||",
		tests:   []suite{{"snapshot/backup", "TestVersionedBucket"}},
	}, {
		what:    "backups: a missing permission to tidy up makes pruning fail",
		file:    "snapshot/backup/s3/delete.go",
		old:     "minio.ToErrorResponse(err).Code == accessDenied",
		mutated: "false",
		tests:   []suite{{"snapshot/backup", "TestMissingPermissions"}},
	}}
}
