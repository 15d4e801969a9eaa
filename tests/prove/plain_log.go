package main

// plainLogMutations break the switch to a plain log, which has only entries that etcd understands. The log must be
// plain before a member of Upkeep changes back to etcd.
func plainLogMutations() []mutation {
	return []mutation{{
		what:    "plain log: a client's request for a plain log is ignored unless a member runs etcd",
		excuse:  needsOthers,
		file:    "server/member/cluster.go",
		old:     " || c.mu.wish.Plain",
		mutated: "",
		tests:   []suite{{"server/member", "TestPlainLogWish"}, {"tests/cluster", "TestPlainLogSwitch"}},
	}, {
		what:    "plain log: the log is reported as plain although it has entries that would stop etcd",
		file:    "server/maintainer/figures.go",
		old:     "m.PlainLog() && m.Node.StopsEtcd() == 0 &&",
		mutated: "m.PlainLog() &&",
		tests:   []suite{{"tests/cluster", "TestPlainLogSwitch"}},
	}, {
		what:    "plain log: an older etcd finds a newer cluster version in the log that it takes over",
		excuse:  needsOthers,
		file:    "raftnode/compact.go",
		old:     "case field == versionField || field == downgradeField:",
		mutated: "case false:",
		tests:   []suite{{"tests/cluster", "TestDowngradeLeavesNoNewerVersion"}},
	}}
}
