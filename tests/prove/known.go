package main

// knownMutations bring back bugs that users have met. Those of etcd are from the list in tests/robustness/README.md of
// etcd 3.7, with the numbers of their issues. Each mutation has the effect of its bug, although our code is different.
// A bug that is not in this list has a release that shows it. Our own bugs have the commit that repairs them.
//
// No single change has the effect of etcd 17780, where the revision decreases after a crash during a compaction. A
// start finds the newest revision both in its tombstone and in the record of the compaction.
func knownMutations() []mutation {
	return []mutation{{
		known:   "etcd 20418",
		what:    "stale read: the late answer to an earlier request serves a later read",
		pkg:     "raftnode",
		old:     "r.requested[served].first <= id && id <= r.id",
		mutated: "id <= r.id",
		tests:   []suite{{"raftnode", "TestLateAnswer"}},
	}, {
		known:   "etcd 3.7.5",
		what:    "stale read: a transaction that only compares does not ask the leader",
		pkg:     "server/api/rpc",
		old:     "return len(r.Compare) == 0",
		mutated: "return true",
		tests:   []suite{{"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 14370",
		what:    "log: a single member acknowledges a write that is not on its disk",
		pkg:     "server/cluster/boot",
		old:     "b.Config.UnsafeNoFsync,",
		mutated: "len(b.Config.InitialCluster) == 1,",
		tests:   []suite{{"tests/cluster", "TestKillLosesWhatWasNotSynced"}},
	}, {
		known:   "etcd 15220",
		what:    "watchers: a requested progress notification does not wait for the events before it",
		pkg:     "mvcc/watch",
		old:     "if rev <= h.dispatched {\n\t\ts.pushProgressLocked()",
		mutated: "if s.lagging > 0 || rev > h.dispatched {\n\t\ts.pushControl(entry{kind: kindProgress, rev: rev})",
		tests:   []suite{{"mvcc/watch", ".*"}},
	}, {
		known:   "etcd 15271",
		what:    "watchers: a watcher that is ahead of its member goes back after a state transfer",
		pkg:     "mvcc/watch",
		old:     "h.becomeCatchingUpLocked(w, max(w.next, h.dispatched+1))",
		mutated: "h.becomeCatchingUpLocked(w, h.dispatched+1)",
		tests:   []suite{{"mvcc/watch", ".*"}},
	}, {
		known:   "etcd 17247",
		what:    "watchers: the events of a batch that is being committed are read twice",
		pkg:     "backend",
		old:     "\treturn v.open.scan(start, end, fn)",
		mutated: "\t_ = v.committing.scan(start, end, fn)\n\treturn v.open.scan(start, end, fn)",
		tests:   []suite{{"backend", "TestMaintenanceUnderLoad"}, {"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 18055",
		what:    "state transfer: a second one deletes the file of the first, which is being installed",
		pkg:     "raftnode/transport",
		old:     "return 0, nil, errInstalling",
		mutated: "r.fs.Remove(i.file)",
		tests:   []suite{{"raftnode/transport", ".*"}},
	}, {
		known:   "etcd 18089",
		what:    "compaction: a deletion at the compacted revision is dropped",
		pkg:     "mvcc/index",
		old:     "!deletion || kept.Main == main",
		mutated: "!deletion",
		tests:   []suite{{"mvcc/index", ".*"}},
	}, {
		known:   "etcd 18667",
		what:    "apply: only the member that answers refuses a transaction that reads a compacted revision",
		pkg:     "server/state/apply",
		old:     "\t\terr = m.checkTxn(w, r, p)\n",
		mutated: "if answered {\nerr = m.checkTxn(w, r, p)\n}\n",
		tests:   []suite{{"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 19179",
		what:    "watchers: a watch that starts at the compacted revision misses its deletion",
		pkg:     "mvcc",
		old:     "if len(r.v) == 0 {\n\t\t\treturn nil",
		mutated: "if len(r.v) == 0 || r.deletion && r.rev.Main == s.CompactRevision() {\n\t\t\treturn nil",
		tests:   []suite{{"mvcc", "TestAgainstModel"}, {"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 20221",
		what:    "watchers: a watch of a future revision gets progress notifications",
		pkg:     "mvcc/watch",
		old:     " && w.startRev <= h.dispatched && w.next <= h.dispatched+1",
		mutated: "",
		tests:   []suite{{"mvcc/watch", ".*"}},
	}, {
		known:   "etcd 20271",
		what:    "state transfer: a defragmentation of the old database continues",
		pkg:     "backend",
		old:     "b.defrag.takeOver(ctx, ErrReplaced)",
		mutated: "func() {}, error(nil)",
		also:    [][2]string{{"b.journals.each(func(j *journal) { j.drop(ErrReplaced) })", ""}},
		tests:   []suite{{"backend", "TestReplace.*"}},
	}, {
		known:   "etcd 13766",
		what:    "database: the applied index is committed before its changes",
		pkg:     "backend",
		old:     "Value: schema.Uint64(j.batch.index)}",
		mutated: "Value: schema.Uint64(j.batch.index + 1)}",
		tests:   []suite{{"backend", "TestCrashEndsAtAnEntry|TestReopen"}, {"tests/crash", "TestKilledMember"}},
	}, {
		known:   "etcd 14685",
		what:    "defragmentation: changes during the copy are not recorded",
		pkg:     "backend",
		old:     "jr.record(small, j, b.next.version())",
		mutated: "_ = jr",
		tests:   []suite{{"backend", "TestMaintenanceUnderLoad|TestKilledDuringDefrag"}},
	}, {
		known:   "etcd 17529",
		what:    "lost watch event: the overflow of a slow client is forgotten",
		pkg:     "mvcc/watch",
		old:     "\t\t\th.becomeStalledLocked(w, rev)\n",
		mutated: "",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestSlowClients"}},
	}, {
		known:   "etcd 20221",
		what:    "repeated watch event: an event is sent twice",
		pkg:     "mvcc/watch",
		old:     "if rev < w.next || !b.wanted(w) {",
		mutated: "if !b.wanted(w) {",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestOnStore|TestLaggingWatcherDelaysNoOther"}},
	}, {
		known:   "etcd 14571",
		what:    "auth: a state transfer does not replace the users",
		pkg:     "server/state/apply",
		old:     "\tm.Auth.Adopt(draft.Auth)\n",
		mutated: "",
		tests:   []suite{{"server/state/apply", "TestRestoreBringsUsers"}},
	}, {
		known:   "Upkeep a8da55be",
		what:    "identity: a new member that has stopped before its own addition does not start again",
		pkg:     "server/cluster/boot",
		old:     " && !b.matchesLog(c, log, applied):",
		mutated: ":",
		tests:   []suite{{"server/cluster/boot", "TestNewMemberStopsBeforeItsAddition"}},
	}, {
		known:   "Upkeep 24bd175c",
		what:    "identity: a new member stops because a former member had its address",
		pkg:     "server/cluster/selfcheck",
		old:     "!listed && !c.Founds",
		mutated: "!listed && false",
		tests:   []suite{{"server/cluster/boot", "TestNewMemberStopsBeforeItsAddition"}},
	}, {
		known:   "Upkeep 2972a8a0",
		what:    "identity: a founder never sends to a peer that has closed a connection when it became a member",
		pkg:     "raftnode/transport",
		old:     "err != nil && err != io.EOF {\n\t\treturn false, err",
		mutated: "err != nil {\n\t\treturn false, endOf(stream, err)",
		tests:   []suite{{"raftnode/transport", "TestConnectionEndsBeforeHello"}},
	}, {
		known:   "Upkeep 7d778ef4",
		what:    "stalls: older changes of the members are applied on top of a snapshot's configuration",
		pkg:     "raftnode",
		old:     "if index <= r.restored {",
		mutated: "if false {",
		tests:   []suite{{"raftnode", "TestQueuedChangesDoNotUndoSnapshot"}},
	}, {
		known:   "Upkeep 7d778ef4",
		what:    "stalls: a candidate asks for votes before its own vote is durable",
		pkg:     "raftnode",
		old:     "\t\tcase m.GetType() == raftpb.MsgVote:\n\t\t\tl.sendAfterVote(m)\n",
		mutated: "",
		also:    [][2]string{{"if !l.raft.awaitsOwnVote() {", "if true {"}},
		tests:   []suite{{"raftnode", "TestCandidateWaitsForItsOwnVote"}},
	}}
}
