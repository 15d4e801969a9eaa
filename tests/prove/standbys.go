package main

// standbyMutations break standbys, their promotion, and the status of members without a majority.
func standbyMutations() []mutation {
	return []mutation{{
		what:    "standbys: a standby refuses requests like a learner of etcd",
		file:    "server/internal/reader/reader.go",
		old:     "!r.joins && r.state.Learner.Load()",
		mutated: "r.state.Learner.Load()",
		tests:   []suite{{"tests/cluster", "TestStandbyServesEverything"}},
	}, {
		what:    "standbys: a standby that is cut off keeps its leader, and its watchers",
		file:    "raftnode/loop.go",
		old:     "if !l.cfg.LearnerForgetsLeader ||",
		mutated: "if true ||",
		tests:   []suite{{"tests/cluster", "TestCutOffStandbyLosesLeader"}},
	}, {
		what:    "standbys: a learner that keeps crashing is promoted",
		file:    "server/maintenance/members.go",
		old:     "if c.Interrupted {",
		mutated: "if false {",
		tests:   []suite{{"tests/cluster", "TestCrashingStandbyIsNotPromoted"}},
	}, {
		what:    "standbys: a survivor that restarts does not answer requests for its status",
		file:    "server/internal/endpoints/survivor.go",
		old:     "hasServed && !e.lacksUsers()",
		mutated: "hasServed && false",
		tests:   []suite{{"tests/cluster", "TestRestartedSurvivorAnswersStatus"}},
	}, {
		what:    "standbys: a survivor that restarts serves its outdated data",
		file:    "server/internal/endpoints/endpoints.go",
		old:     "options.Ready = e.Life.Ready",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestRestartedSurvivorAnswersStatus"}},
	}}
}
