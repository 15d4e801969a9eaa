package main

// modelMutations let the code differ from the models in tests/models.
func modelMutations() []mutation {
	dropped := []suite{{"raftnode", "TestDroppedLogFitsModel"}}
	replaced := []suite{{"tests/virtual/integrity", "TestReplacedDatabaseFitsModel"}}
	return []mutation{{
		what:    "models: a new leader keeps no log for members that have not responded",
		excuse:  onlyCosts,
		file:    "raftnode/compact.go",
		old:     "			needed = min(needed, pr.Match)\n",
		mutated: "			if pr.Match > 0 {\n				needed = min(needed, pr.Match)\n			}\n",
		tests:   dropped,
	}, {
		what:    "models: a member that has just started keeps no log for others",
		excuse:  onlyCosts,
		file:    "raftnode/node.go",
		old:     "cfg.WAL.Keep(0, math.MaxInt64)",
		mutated: "cfg.WAL.Keep(math.MaxInt64, 0)",
		tests:   dropped,
	}, {
		what:    "models: entries are dropped from memory before the database on disk contains them",
		file:    "raftnode/compact.go",
		old:     "c.limitByHold(min(c.cfg.StateMachine.Durable(), c.applied.Load()))",
		mutated: "c.limitByHold(c.applied.Load())",
		tests:   dropped,
	}, {
		what:    "models: a member publishes that its log reaches an entry that it has not applied",
		file:    "server/membership/publication.go",
		old:     "reached := p.Node.Reached()\n",
		mutated: "reached := p.Node.Reached()\n	reached.Index++\n",
		tests:   []suite{{"tests/virtual/identity", "TestLostLog"}},
	}, {
		what:    "models: the log is not kept for a rebuild",
		file:    "raftnode/compact.go",
		old:     "	return min(limit, h.index)\n",
		mutated: "	return limit\n",
		tests:   replaced,
	}, {
		what:    "models: the first entry after the image of a rebuild is skipped",
		file:    "raftnode/rebuild.go",
		old:     "a.reapply(job.index+1,",
		mutated: "a.reapply(job.index+2,",
		tests:   replaced,
	}, {
		what:    "models: a log is reported as plain before the record that removes the other entries",
		excuse:  needsOthers,
		file:    "raftnode/compact.go",
		old:     "if c.recorded >= last {",
		mutated: "if c.raft.applied >= last {",
		tests:   []suite{{"tests/cluster", "TestPlainLogFitsModel"}},
	}, {
		what:    "models: a log is reported as plain because no further entries are allowed in it",
		file:    "server/maintainer/figures.go",
		old:     "m.Node.StopsEtcd() == 0 &&",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestPlainLogFitsModel"}},
	}}
}
