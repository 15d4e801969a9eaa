package main

// speedMutations undo or break optimizations.
func speedMutations() []mutation {
	return []mutation{{
		what:    "index: a cached count ignores that a key has changed",
		file:    "mvcc/index/tree.go",
		old:     "	s.leaf.living.Store(0)\n",
		mutated: "",
		tests:   []suite{{"mvcc/index", "TestCount"}},
	}, {
		what:    "raft: an acknowledgement that the leader may have missed is not repeated",
		file:    "raftnode/acknowledged.go",
		old:     "&& now.Sub(a.at) < a.repeatAfter",
		mutated: "",
		tests:   []suite{{"raftnode", "TestRepeatedAcknowledgement"}},
	}, {
		what:    "pace: background work continues while syncs of the log are slow",
		file:    "backend/pace/governor.go",
		old:     "g.slowness.Add(excess)",
		mutated: "g.slowness.Add(0)",
		tests:   []suite{{"backend/pace", "TestSlowSyncs"}},
	}, {
		what:    "pace: a defragmentation writes much at once",
		file:    "backend/copy.go",
		old:     "Most: 1 << 20,",
		mutated: "Most: 16 << 20,",
		tests:   []suite{{"backend", "TestPiecesAreSmall"}},
	}, {
		what:    "pace: a few requests a second slow background work down as much as many do",
		file:    "backend/pace/governor.go",
		old:     "		share += (1 - g.mu.load) * (fewShare - share)\n",
		mutated: "",
		tests:   []suite{{"backend/pace", "TestFewRequests"}},
	}, {
		what:    "raft: a sole voter reads before it has applied its committed entries",
		file:    "raftnode/read.go",
		old:     "n.indexes.applied.Load() >= index {",
		mutated: "index > 0 {",
		tests:   []suite{{"raftnode", "TestSoleVoterReads"}},
	}, {
		what:    "raft: a former sole voter reads without asking the other voters",
		file:    "raftnode/read.go",
		old:     "if r.shared.alone.Load() != alone {",
		mutated: "if alone {",
		tests:   []suite{{"raftnode", "TestFormerSoleVoterAsksOthers"}},
	}, {
		what:    "raft: a proposal after the stop waits forever",
		file:    "raftnode/propose.go",
		old:     "stopped = n.life.done",
		mutated: "stopped = nil",
		tests:   []suite{{"raftnode", "TestProposalDuringStop"}},
	}, {
		what:    "store: the pair of a change keeps its log entry in memory",
		file:    "mvcc/write.go",
		old:     "\tkv.Key, kv.Value = nil, nil\n",
		mutated: "",
		tests:   []suite{{"mvcc", "TestPutKeepsNeitherKeyNorValue"}},
	}}
}
