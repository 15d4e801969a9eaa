package main

// alarmMutations break the handling of alarms: writes stay refused for a stale alarm, or are accepted too early.
func alarmMutations() []mutation {
	scripts := suite{"server/maintenance", "TestPlans"}
	return []mutation{{
		what: "alarms: only alarms that current members report about themselves count",
		file: "server/maintenance/coordinator.go",
		old:  "Alarms: clusterView.Alarms(),",
		mutated: `Alarms: func() (own []*pb.AlarmMember) {
			for _, f := range members {
				if f.NoSpace {
					own = append(own, &pb.AlarmMember{MemberID: f.Member, Alarm: pb.AlarmType_NOSPACE})
				}
				if f.Corrupt {
					own = append(own, &pb.AlarmMember{MemberID: f.Member, Alarm: pb.AlarmType_CORRUPT})
				}
			}
			return own
		}(),`,
		tests: []suite{
			{"tests/virtual/maintenance", "TestAlarmOfARemovedMember.*|TestAlarmOfASilentMember|TestAlarmOfARestoredSnapshot"},
			{"tests/virtual/integrity", "TestRecoversFromARemovedCorruptMember"},
		},
	}, {
		what:    "alarms: without --auto-recover-nospace, operators are not told how to end the refusal of writes",
		file:    "server/maintenance/recover.go",
		old:     "return []Proposal{{Kind: schedulepb.Kind_RECOVER, Reason: why, Blocked: p.onlyOnDemand(in)}}",
		mutated: "return nil",
		tests:   []suite{scripts, {"tests/virtual/maintenance", "TestAlarmOfARemovedMemberIsLowered"}},
	}, {
		what: "alarms: recovery succeeds while a CORRUPT alarm still refuses writes",
		file: "server/maintenance/recover.go",
		old:  "	why = cmp.Or(why, refused(in))\n",
		mutated: "	why = cmp.Or(why, refused(in))\n" +
			"	if len(in.raised(pb.AlarmType_NOSPACE)) == 0 {\n		why = \"\"\n	}\n",
		tests: []suite{scripts, {"tests/virtual/maintenance", "TestRecoveryLeavesACorruptMember"}},
	}, {
		what:    "alarms: recovery succeeds while a member exceeds its quota",
		file:    "server/maintenance/recover.go",
		old:     "if f.Quota > 0 && f.File >= f.Quota {",
		mutated: "if false {",
		tests:   []suite{scripts},
	}, {
		what:    "alarms: CORRUPT is disarmed although members differ",
		file:    "server/maintainer/workers_recover.go",
		old:     "case v.Equal() && v.Complete():",
		mutated: "case true:",
		tests:   []suite{{"tests/virtual/integrity", "TestRecoveryFromATie|TestRecoveryFindsAnotherCorruptMember"}},
	}, {
		what:    "alarms: CORRUPT stays raised after a rebuild has settled a tie",
		file:    "server/rebuild/rebuild.go",
		old:     "settled = append(settled, r.StrayCorrupt()...)",
		mutated: "",
		tests:   []suite{{"tests/virtual/integrity", "TestRecoveryFromATie"}},
	}}
}
