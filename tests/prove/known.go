package main

// knownMutations bring back bugs that users have met. Those of etcd are from the list in tests/robustness/README.md of
// etcd 3.7, with the numbers of their issues. Each mutation has the effect of its bug, although our code is different.
// Further ones are in the other files, and also have the field known.
//
// No single change has the effect of etcd 17780, where the revision decreases after a crash during a compaction. A
// start finds the newest revision both in its tombstone and in the record of the compaction.
func knownMutations() []mutation {
	watches := []suite{{"mvcc/watch", ".*"}}
	return []mutation{{
		known:   "etcd 14370",
		what:    "log: a single member acknowledges a write that is not on its disk",
		file:    "server/boot/boot.go",
		old:     "b.Config.UnsafeNoFsync,",
		mutated: "len(b.Config.InitialCluster) == 1,",
		tests:   []suite{{"tests/cluster", "TestKillLosesWhatWasNotSynced"}},
	}, {
		known:   "etcd 15220",
		what:    "watchers: a requested progress notification does not wait for the events before it",
		file:    "mvcc/watch/progress.go",
		old:     "if rev <= h.dispatched {\n\t\ts.pushProgressLocked()",
		mutated: "if s.lagging > 0 || rev > h.dispatched {\n\t\ts.pushControl(entry{kind: kindProgress, rev: rev})",
		tests:   watches,
	}, {
		known:   "etcd 15271",
		what:    "watchers: a watcher that is ahead of its member goes back after a state transfer",
		file:    "mvcc/watch/dispatch.go",
		old:     "max(w.next, h.dispatched+1)",
		mutated: "h.dispatched+1",
		tests:   watches,
	}, {
		known:   "etcd 17247",
		what:    "watchers: the events of a batch that is being committed are read twice",
		file:    "backend/view.go",
		old:     "\treturn v.open.scan(start, end, fn)",
		mutated: "\t_ = v.committing.scan(start, end, fn)\n\treturn v.open.scan(start, end, fn)",
		tests:   []suite{{"backend", "TestMaintenanceUnderLoad"}, {"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 18055",
		what:    "state transfer: a second one deletes the file of the first, which is being installed",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "return 0, nil, errInstalling",
		mutated: "r.fs.Remove(i.file)",
		tests:   []suite{{"raftnode/transport", ".*"}},
	}, {
		known:   "etcd 18089",
		what:    "compaction: a deletion at the compacted revision is dropped",
		file:    "mvcc/index/entry.go",
		old:     "!deletion || kept.Main == main",
		mutated: "!deletion",
		tests:   []suite{{"mvcc/index", ".*"}},
	}, {
		known:   "etcd 18667",
		what:    "apply: only the member that answers refuses a transaction that reads a compacted revision",
		file:    "server/apply/txn.go",
		old:     "\t\terr = m.checkTxn(w, r, p)\n",
		mutated: "if answered {\nerr = m.checkTxn(w, r, p)\n}\n",
		tests:   []suite{{"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 19179",
		what:    "watchers: a watch that starts at the compacted revision misses its deletion",
		file:    "mvcc/events.go",
		old:     "if len(r.v) == 0 {",
		mutated: "if len(r.v) == 0 || r.deletion && r.rev.Main == s.CompactRevision() {",
		tests:   []suite{{"mvcc", "TestAgainstModel"}, {"tests/simulation", "TestSimulation"}},
	}, {
		known:   "etcd 20221",
		what:    "watchers: a watch of a future revision gets progress notifications",
		file:    "mvcc/watch/progress.go",
		old:     " && w.startRev <= h.dispatched && w.next <= h.dispatched+1",
		mutated: "",
		tests:   watches,
	}, {
		known:   "etcd 20271",
		what:    "state transfer: a defragmentation of the old database continues",
		file:    "backend/replace.go",
		old:     "b.defrag.takeOver(ctx, ErrReplaced)",
		mutated: "func() {}, error(nil)",
		also:    [][2]string{{"b.journals.each(func(j *journal) { j.drop(drop) })", ""}},
		tests:   []suite{{"backend", "TestReplace.*"}},
	}}
}
