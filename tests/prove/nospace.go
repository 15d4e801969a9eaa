package main

// noSpaceMutations break the order of refusals, NOSPACE alarms and disarms, and the steps with which operators free space.
func noSpaceMutations() []mutation {
	return []mutation{{
		what:    "nospace: a request is refused before the alarm is raised",
		file:    "server/internal/nospace/nospace.go",
		old:     "\t\tg.raiseForQuota(ctx, due)",
		mutated: "go g.raiseForQuota(context.WithoutCancel(ctx), func() bool { return due != nil })",
		tests:   []suite{{"tests/virtual/maintenance", "TestAlarmComesBeforeTheRefusal"}},
	}, {
		what:    "nospace: growth from before a disarm raises the alarm again",
		file:    "server/internal/nospace/nospace.go",
		old:     "g.Log.Alarms.Written() && ",
		mutated: "",
		tests:   []suite{{"tests/virtual/maintenance", "TestEarlierGrowthRaisesNoAlarm"}},
	}, {
		what:    "nospace: an alarm that a disarm has overtaken remains",
		file:    "server/internal/nospace/nospace.go",
		old:     "err == nil && outdated()",
		mutated: "false",
		tests:   []suite{{"tests/virtual/maintenance", "TestDisarmOvertakesAnAlarm"}},
	}, {
		what:    "nospace: a disarm of another alarm lowers that of a full disk",
		file:    "server/internal/nospace/disk.go",
		old:     "g.Disk.Measure, g.Disk.Measure",
		mutated: "g.Disk.Measure, g.outgrown",
		tests:   []suite{{"tests/virtual/maintenance", "TestDisarmOvertakesTheAlarmOfADisk"}},
	}, {
		what:    "nospace: an idle member reports the size in use from before a compaction",
		file:    "server/maintainer/service.go",
		old:     "sizes.Live()",
		mutated: "sizes.InUse",
		tests:   []suite{{"tests/virtual/maintenance", "TestSizeInUseOfAnIdleMember"}},
	}, {
		what:    "nospace: a defragmentation that waits for its turn ends with its caller",
		file:    "server/maintenance/detached.go",
		old:     "if a.leave(waiting, &asked) {",
		mutated: "if a.leave(waiting, &asked) || true {",
		tests:   []suite{{"server/maintenance", "TestWaitingCallSurvivesItsCaller"}},
	}, {
		what:    "nospace: an election starts all waiting defragmentations",
		file:    "server/maintenance/call.go",
		old:     "time.Now().After(patience)",
		mutated: "true",
		tests:   []suite{{"server/maintenance", "TestWaitingCallOutlastsAnElection"}},
	}, {
		what:    "nospace: a defragmentation starts during an election, although a task is open",
		file:    "server/maintenance/call.go",
		old:     " || open != nil && patience.IsZero()",
		mutated: "",
		tests:   []suite{{"server/maintenance", "TestCallWithoutLeaderWaitsForTheOpenTask"}},
	}, {
		what:    "nospace: the status shows a reason for waiting that has ended",
		file:    "server/upkeep/service.go",
		old:     "s.waiting(in, resp.Next)",
		mutated: "now.Waiting",
		tests:   []suite{{"tests/virtual/maintenance", "TestStatusShowsCurrentReasons"}},
	}, {
		what:    "nospace: the leader closes the task of a reachable member early",
		file:    "server/maintenance/coordinator.go",
		old:     "c.unreachableFor(ctx, task.Member) >= stopped && ",
		mutated: "",
		tests:   []suite{{"server/maintenance", "TestWhenASilentTaskIsClosed"}},
	}}
}
