package main

// noSpaceMutations break the order of refusals, NOSPACE alarms and disarms.
func noSpaceMutations() []mutation {
	return []mutation{{
		what:    "nospace: a request is refused before the alarm is raised",
		file:    "server/quota_alarm.go",
		old:     "n.raiseForQuota(ctx, func() bool { return true })",
		mutated: "go n.raiseForQuota(context.WithoutCancel(ctx), func() bool { return true })",
		tests:   []suite{{"tests/maintenance", "TestAlarmComesBeforeTheRefusal"}},
	}, {
		what:    "nospace: growth from before a disarm raises the alarm again",
		file:    "server/quota_alarm.go",
		old:     "q.log.Alarms.Written() && ",
		mutated: "",
		tests:   []suite{{"tests/maintenance", "TestEarlierGrowthRaisesNoAlarm"}},
	}}
}
