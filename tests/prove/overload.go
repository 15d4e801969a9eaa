package main

// overloadMutations break the limits that protect a member from its clients.
func overloadMutations() []mutation {
	return []mutation{{
		what:    "overload: every member reads the ranges of a transaction",
		file:    "server/apply/machine.go",
		old:     "return !m.again && (e.Unanswered == nil || !e.Unanswered(r))",
		mutated: "return !m.again",
		tests:   []suite{{"server/apply", "TestUnansweredCommandsReadNothing"}},
	}, {
		what:    "overload: every member assumes that its clients wait for every result",
		excuse:  onlyCosts,
		file:    "raftnode/apply.go",
		old:     "return a.waiters == nil || a.waiters.get(commandID(c)) == nil",
		mutated: "return a.waiters == nil",
		tests:   []suite{{"raftnode", "TestUnanswered"}},
	}, {
		what:    "overload: a comparison of a range ends after its first piece",
		file:    "server/apply/compare.go",
		old:     "if end == nil || len(found.KVs) < comparedKeys {",
		mutated: "if end == nil || len(found.KVs) <= comparedKeys {",
		tests:   []suite{{"server/apply", "TestCompareLongRange"}},
	}, {
		what:    "overload: the memory of an answer is released before the answer is sent",
		file:    "server/budget/budget.go",
		old:     "	r.giveLocked(r.bytes - bytes)\n",
		mutated: "	r.giveLocked(r.bytes)\n",
		tests:   []suite{{"server/budget", "TestMemory"}},
	}, {
		what:    "overload: small answers that a client does not read use memory without limit",
		file:    "server/rpc/large.go",
		old:     "	if bytes <= smallBytes {\n		return nil, true\n",
		mutated: "	if bytes <= largeBytes {\n		return nil, true\n",
		tests:   []suite{{"server/rpc", "TestSilentClient"}},
	}, {
		what:    "overload: all small answers are read at the same time",
		file:    "server/budget/budget.go",
		old:     "	if b.brief.Add(bytes) <= b.mostSmall() {\n",
		mutated: "	if b.brief.Add(bytes) > 0 {\n",
		tests:   []suite{{"server/rpc", "TestManySmallReads"}},
	}, {
		what:    "overload: any number of requests may wait for memory",
		file:    "server/budget/budget.go",
		old:     "	return b.reserve(ctx, client, bytes, true)\n",
		mutated: "	return b.reserve(ctx, client, bytes, false)\n",
		tests:   []suite{{"server/rpc", "TestSilentClient"}},
	}, {
		what:    "overload: a client with many small answers is disconnected although it receives them steadily",
		file:    "server/budget/budget.go",
		old:     "	if r.client.Written != nil && !r.progress.IsZero() {",
		mutated: "	if false {",
		tests:   []suite{{"server/budget", "TestManySmallResponses"}},
	}, {
		what:    "overload: snapshots that a client does not read use memory without limit",
		file:    "server/rpc/maintenance.go",
		old:     "min(snapshotBytes, s.Budget.Largest())",
		mutated: "0",
		tests:   []suite{{"server/rpc", "TestSilentSnapshots"}},
	}, {
		what:    "overload: the memory of a snapshot is released before the client has received its end",
		file:    "server/rpc/maintenance.go",
		old:     "	err = stream.SendMsg(&lastMessage{last, reserved})\n",
		mutated: "	reserved.Release()\n	err = stream.Send(last)\n",
		tests:   []suite{{"server/rpc", "TestSilentSnapshots"}},
	}, {
		what:    "overload: the keys of watchers use memory without limit",
		file:    "mvcc/watch/memory.go",
		old:     "return watcherBytes + keys",
		mutated: "return watcherBytes",
		tests:   []suite{{"mvcc/watch", "TestWatcherMemory"}},
	}, {
		what:    "overload: the memory of cancelled watchers is not released",
		file:    "mvcc/watch/watcher.go",
		old:     "	w.span = span{}",
		mutated: "	_ = span{}",
		tests:   []suite{{"mvcc/watch", "TestWatcherMemory"}},
	}, {
		what:    "overload: a transaction enters the log, however large its answer is",
		file:    "server/rpc/large.go",
		old:     "	e.command(command)\n",
		mutated: "",
		tests:   []suite{{"server/rpc", "TestTooLargeAnswers"}},
	}, {
		what:    "overload: entries fill the memory of a follower that does not apply them",
		file:    "raftnode/loop.go",
		old:     "|| isApplying && l.trimmer",
		mutated: "|| false && isApplying && l.trimmer",
		tests:   []suite{{"raftnode", "TestHungDatabase"}},
	}, {
		what:    "overload: a feed does not notice that the member has dropped entries",
		file:    "raftnode/feed.go",
		old:     "				w.sendAppend(nil)\n",
		mutated: "",
		tests:   []suite{{"raftnode", "TestFeedToAMemberThatIsBehind"}},
	}, {
		what:    "lost watch event: a watch starts when its handler runs instead of when its stream arrives",
		file:    "server/rpc/server.go",
		old:     "cfg.Stream = s.noteArrival, ",
		mutated: "cfg.Stream = nil, ",
		tests:   []suite{{"server/rpc", "TestPutRightAfterWatch"}},
	}, {
		what:    "overload: clients of grpc-go's server may send large requests without free memory",
		file:    "server/grpcconn/conn.go",
		old:     "size < largeBytes || !open",
		mutated: "size >= 0 || !open",
		tests:   []suite{{"server/grpcconn", "TestLargeRequestsWait"}},
	}, {
		what:    "overload: a slow leader counts as fast whenever it catches up for a moment",
		excuse:  onlyCosts,
		file:    "raftnode/lag.go",
		old:     "l.lastSlow = now",
		mutated: "",
		tests:   []suite{{"raftnode", "TestLag"}},
	}}
}
