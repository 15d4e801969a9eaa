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
		what:    "memory: entries that all members have stay in memory",
		excuse:  onlyCosts,
		file:    "raftnode/compact.go",
		old:     "min(limit, c.onAllMembers())",
		mutated: "0",
		tests:   []suite{{"raftnode", "TestEntriesThatAllMembersHaveLeaveMemory"}},
	}, {
		what:    "memory: the headroom of the collector does not shrink after a load",
		file:    "cmd/upkeep/memory/headroom.go",
		old:     " / (1 + float64(now.Sub(h.at))/float64(headroomTime))",
		mutated: "",
		tests:   []suite{{"cmd/upkeep/memory", "TestHeadroomFollowsTheLoad"}},
	}, {
		what:    "pace: a job rests for the time that it has waited",
		file:    "backend/pace/governor.go",
		old:     "	worked = min(worked, mostPiece)\n",
		mutated: "",
		tests:   []suite{{"backend/pace", "TestFixedCost"}},
	}, {
		what:    "pace: a defragmentation writes much at once",
		excuse:  onlyCosts,
		file:    "backend/copy.go",
		old:     "Most: 1 << 20}",
		mutated: "Most: 16 << 20}",
		tests:   []suite{{"backend", "TestPiecesAreSmall"}},
	}, {
		what:    "restore: the hash of the copy is ignored",
		file:    "snapshot/restore_copy.go",
		old:     "cmp.Or(err, verify(), contentErr)",
		mutated: "cmp.Or(err, contentErr)",
		tests:   []suite{{"snapshot", "TestRestoreChecksItsCopy"}},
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
		old:     "n.abandon(p, n.life.stopped())",
		mutated: "",
		tests:   []suite{{"raftnode", "TestProposalDuringStop"}},
	}, {
		what:    "raft: a proposal outlives its context",
		file:    "raftnode/propose.go",
		old:     "return direct.AfterFunc(f)",
		mutated: "return direct.AfterFunc(func() {})",
		tests:   []suite{{"raftnode", "TestCanceledCalls"}},
	}, {
		what:    "raft: the loop is not woken for the write of a client",
		file:    "raftnode/propose.go",
		old:     "runtime.Gosched()\n\t\tsignal(n.loop.wake)",
		mutated: "runtime.Gosched()",
		tests:   []suite{{"raftnode", "TestCanceledCalls"}},
	}, {
		what:    "raft: calls never yield again after a single client has written",
		excuse:  onlyCosts,
		file:    "raftnode/propose.go",
		old:     "c.lone.Store(0)",
		mutated: "",
		tests:   []suite{{"raftnode", "TestCrowd"}},
	}, {
		what:    "raft: every decoded write contains a put",
		file:    "raftnode/decode_writes.go",
		old:     " && data[0] == putTag",
		mutated: "",
		tests:   []suite{{"raftnode", "FuzzDecodeCommands"}},
	}, {
		what:    "index: a compaction moves keys without their tags",
		file:    "mvcc/index/compact.go",
		old:     "items[left], s.leaf.tags[left] = it, s.leaf.tags[first+i]",
		mutated: "items[left], _ = it, i",
		tests:   []suite{{"mvcc/index", "TestLeavesShrink"}},
	}, {
		what:    "index: keys in descending order each start a leaf",
		excuse:  onlyCosts,
		file:    "mvcc/index/tree.go",
		old:     `items[i-1].key+"\x00"`,
		mutated: "it.key",
		tests:   []suite{{"mvcc/index", "TestDescendingKeysShareLeaves"}},
	}, {
		what:    "index: a limited count reads the whole range",
		excuse:  onlyCosts,
		file:    "mvcc/index/count.go",
		old:     " || c.found >= c.limit",
		mutated: "",
		tests:   []suite{{"mvcc/index", "TestCountUpTo"}},
	}, {
		what:    "index: a leaf that stays unpacked after loading has no tags",
		file:    "mvcc/index/tree.go",
		old:     "l.setItems(l.items)",
		mutated: "",
		tests:   []suite{{"mvcc/index", "TestBuiltLeafWithManyChanges"}},
	}, {
		what:    "grpc: a stream queues any number of small messages",
		file:    "server/internal/grpcserver/send.go",
		old:     " || len(out.queue) >= queueBuffers",
		mutated: "",
		tests:   []suite{{"server/internal/grpcserver", "TestSmallMessagesAreQueuedByNumber"}},
	}, {
		what:    "grpc: a compressed message keeps the list of its buffers",
		file:    "server/internal/grpcserver/compress.go",
		old:     "slices.Clone(message)",
		mutated: "slices.Clip(message)",
		tests:   []suite{{"server/internal/grpcserver", "TestListsOfBuffersAreNotKept"}},
	}, {
		what:    "store: the pair of a change keeps its log entry in memory",
		excuse:  onlyCosts,
		file:    "mvcc/write.go",
		old:     "\tkv.Key, kv.Value = nil, nil\n",
		mutated: "",
		tests:   []suite{{"mvcc", "TestPutKeepsNeitherKeyNorValue"}},
	}}
}
