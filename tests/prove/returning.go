package main

// returningMutations break the ways in which a member that was stopped or cut off catches up.
func returningMutations() []mutation {
	feeds := []suite{{"raftnode", "TestLogIsKeptForAnAbsentMember|TestLogIsKeptWithinItsBound"}}
	return []mutation{{
		what:    "return: a restore keeps waiting for its command after a state transfer",
		file:    "server/restore/restore.go",
		old:     "err == nil && latest != earlier",
		mutated: "false",
		tests:   []suite{{"tests/simulation", "TestRestoreArrivesAsStateTransfer"}},
	}, {
		what:    "return: the entries after a state transfer are dropped before it ends",
		file:    "raftnode/compact.go",
		old:     "c.keptEntries(limit),",
		mutated: "c.cfg.CatchUpEntries,",
		tests:   []suite{{"tests/simulation", "TestSlowTransfersEnd"}},
	}, {
		what:    "return: no log is kept for stopped members",
		excuse:  onlyCosts,
		file:    "raftnode/compact.go",
		old:     "	needed := uint64(math.MaxUint64)\n	c.raft.raw.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {\n		switch {\n",
		mutated: "	needed := uint64(math.MaxUint64)\n	c.raft.raw.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {\n		switch {\n		case true:\n",
		tests:   feeds,
	}, {
		what:    "return: followers do not learn which part of the log is needed",
		excuse:  onlyCosts,
		file:    "raftnode/loop.go",
		old:     "				l.trimmer.needed = m.GetIndex()\n",
		mutated: "",
		tests:   feeds,
	}, {
		what:    "return: the number of bytes in flight to a member is unlimited",
		excuse:  onlyCosts,
		file:    "raftnode/raft.go",
		old:     "		MaxInflightBytes:         maxInflightBytes,\n",
		mutated: "",
		tests:   []suite{{"raftnode", "TestFollowerThatDoesNotAnswer"}},
	}, {
		what:    "return: a replaced entry is read from the log",
		file:    "raftnode/wal/reader.go",
		old:     "	r.pending = append(r.pending[:at], e)\n	return nil\n",
		mutated: "	r.pending = append(r.pending[:at], e)\n	return r.deliver(index, func([]*raftpb.Entry) error { return nil })\n",
		tests:   []suite{{"raftnode/wal", "TestReaderReturnsCommittedEntries"}},
	}, {
		what:    "return: a state transfer from a former leader is discarded",
		file:    "raftnode/raft.go",
		old:     "		m.Term, m.From = new(now.HardState.GetTerm()), new(now.Lead)\n",
		mutated: "",
		tests:   []suite{{"raftnode", "TestSnapshotFromFormerLeader"}},
	}, {
		what:    "return: the end of an earlier transfer counts as that of the newest one",
		file:    "raftnode/transport/snapshot_send.go",
		old:     "p.transfers.Add(-1) > 0",
		mutated: "p.transfers.Add(-1) < 0",
		tests:   []suite{{"raftnode/transport", "TestOverlappingTransfersAreReportedOnce"}},
	}, {
		what:    "return: the transfer of a new leader ends that of the old one",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "t != nil && t.hasStream &&",
		mutated: "t != nil && false &&",
		tests:   []suite{{"raftnode/transport", "TestTransferOfAnotherMember"}},
	}, {
		what:    "return: a buffer is reused after it was sent",
		file:    "raftnode/transport/snapshot_send.go",
		old:     "	w.buffer = make([]byte, 0, chunkBytes)\n	w.watchdog",
		mutated: "	w.buffer = w.buffer[:0]\n	w.watchdog",
		tests:   []suite{{"raftnode/transport", "TestSentMessagesDoNotChange"}},
	}}
}
