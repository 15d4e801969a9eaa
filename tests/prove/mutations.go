package main

import "slices"

func mutations() []mutation {
	return slices.Concat(
		logMutations(), knownMutations(),
		storeMutations(),
		securityMutations(),
		authMutations(), accessMutations(),
		queueMutations(),
		upkeepMutations(),
		returningMutations(),
		startMutations(),
		alarmMutations(), watchedMutations(),
		bumpMutations(),
		debtMutations(),
		noSpaceMutations(),
		processorMutations(),
		storageMutations(), powerMutations(),
		pruningMutations(),
		answerMutations(),
		identityMutations(),
		recoveryMutations(),
		inspectMutations(),
		inspectLogMutations(),
		consoleMutations(),
		labMutations(),
		packagingMutations(),
		chartMutations(),
		mixedMutations(),
		platformMutations(),
		speedMutations(), grpcServerMutations(), likeMutations(), engineMutations(), localMutations(),
		checkpointMutations(),
		watcherMutations(),
		commandLineMutations(),
		installingMutations(),
		etcdPeerMutations(),
		plainLogMutations(),
		limitMutations(),
		plainMaintenanceMutations(),
		largeMutations(),
		overloadMutations(),
		stallMutations(),
		clockMutations(),
		recordingMutations(),
		rehearsalMutations(),
		modelMutations(),
		serviceMutations(),
		membershipMutations(),
		joiningMutations(), lineageMutations(),
		standbyMutations(),
	)
}

func logMutations() []mutation {
	return []mutation{{
		what:    "log: a sync does not reach the disk",
		file:    "raftnode/wal/wal.go",
		old:     "if err := w.syncData(w.file, w.unsynced, w.off); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"tests/crash", "TestLog"}, {"raftnode/wal", "TestPowerCuts"}, {"raftnode", "TestPowerCutOfAll"}},
	}, {
		what:    "log: a new segment gets its name before its header is synced",
		file:    "raftnode/wal/wal.go",
		old:     "err = w.syncData(ready.file, w.enc.buf, int64(n))",
		mutated: "err = nil",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: the next segment is filled at every start",
		excuse:  onlyCosts,
		file:    "raftnode/wal/wal.go",
		old:     "w.off >= full/fillFrom",
		mutated: "w.off >= 0",
		tests:   []suite{{"raftnode/wal", "TestIdleLogFillsNothing"}},
	}, {
		what:    "a log is cut off where the file system wrongly reports a hole",
		excuse:  needsOthers,
		file:    "raftnode/wal/segment.go",
		old:     "if allZero(buf) {",
		mutated: "if true {",
		tests:   []suite{{"raftnode/wal", "TestReadSegmentWithHoles"}},
	}, {
		what:    "a log on a small disk has segments of 64 MB",
		excuse:  onlyCosts,
		file:    "raftnode/wal/wal.go",
		old:     "max(share-share%pageBytes, leastSegmentBytes)",
		mutated: "max(share, o.segmentBytes())",
		tests:   []suite{{"raftnode/wal", "TestSmallDisk|TestMovedToASmallDisk"}},
	}, {
		what:    "a write to a full disk ends the log",
		file:    "raftnode/wal/wal.go",
		old:     "if !vfs.IsFull(err) || !w.waitForSpace(err) {",
		mutated: "if w.waiting || !w.waiting {",
		tests:   []suite{{"raftnode/wal", "TestWriteWaitsForSpace"}},
	}, {
		what:    "log: a new vote is not synced",
		file:    "raftnode/wal/wal.go",
		old:     "|| hs.GetTerm() != w.state.GetTerm() || hs.GetVote() != w.state.GetVote()",
		mutated: "",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: a segment is released while it is needed",
		file:    "raftnode/wal/wal.go",
		old:     "w.segments[n+1].first <= index &&",
		mutated: "w.segments[n+1].first <= index+20 &&",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: synced writes are not marked, so lost ones look like a torn tail",
		file:    "raftnode/wal/wal.go",
		old:     "	w.mark()\n",
		mutated: "",
		tests:   []suite{{"raftnode/wal", "TestLostSectors"}},
	}, {
		what:    "log: a client's value that looks like a log record is read as one",
		file:    "raftnode/wal/recover.go",
		old:     "!ok || d.nonce != 0 && nonce != d.nonce {",
		mutated: "nonce == 1 && ok {",
		tests:   []suite{{"raftnode/wal", "TestValueThatLooksLikeALog"}, {"tests/crash", "TestLog"}},
	}, {
		what:    "log: a torn tail is reported as damage",
		file:    "raftnode/wal/recover.go",
		old:     "case hasZeroSector(d.seg, at, f.record):",
		mutated: "case false:",
		tests:   []suite{{"tests/crash", "TestLog"}, {"raftnode/wal", "TestLostSectors"}},
	}, {
		what:    "log: the remains of a replaced log hide the new one",
		file:    "raftnode/wal/recover.go",
		old:     "index == c.start().GetIndex()+1:",
		mutated: "index == 0:",
		tests:   []suite{{"raftnode/wal", "TestRebase"}},
	}, {
		what:    "log: raft gets its answer before the log is synced",
		file:    "raftnode/append.go",
		old:     "	if err := a.wal.Sync(); err != nil {\n		return err\n	}\n	if release {",
		mutated: "	if err := a.wal.Flush(); err != nil {\n		return err\n	}\n	if release {",
		tests:   []suite{{"raftnode", "TestPowerCutOfAll|TestRegister"}, {"tests/cluster", "TestAllAreKilled"}, {"tests/simulation", ".*"}},
	}, {
		what:    "log: the last command of a shared entry is dropped after its acknowledgement",
		file:    "raftnode/shipment.go",
		old:     "	for _, p := range group {\n		b = binary",
		mutated: "	for _, p := range group[:len(group)-1] {\n		b = binary",
		tests:   []suite{{"raftnode", "TestCoalescing|TestCommandsGatherDuringSync"}},
	}, {
		what:    "stale read: raft is not asked",
		file:    "server/internal/reader/reader.go",
		old:     "{ return r.node.LinearizableRead(ctx) }",
		mutated: "{ return nil }",
		tests:   []suite{{"tests/cluster", "TestNoStaleReads"}, {"tests/simulation", "TestSimulation"}},
	}, {
		what:    "stale read: the member answers before it has applied enough entries",
		file:    "raftnode/read.go",
		old:     "r.mu.applying[i].index <= applied; i++",
		mutated: "r.mu.applying[i].index <= applied+1; i++",
		tests:   []suite{{"raftnode", "TestReadsShareRoundsAndSeeWrites|TestReadWaitsForApply"}},
	}, {
		known:   "etcd 20418",
		what:    "stale read: the late answer to an earlier request serves a later read",
		file:    "raftnode/read.go",
		old:     "r.requested[served].first <= id && id <= r.id",
		mutated: "id <= r.id",
		tests:   []suite{{"raftnode", "TestLateAnswer"}},
	}, {
		what:    "stale read: a leader that is cut off answers a follower that is cut off with it",
		file:    "raftnode/read.go",
		old:     "len(voters) <= 3 && slices.Contains(voters, a) && slices.Contains(voters, b)",
		mutated: "slices.Contains(voters, a)",
		tests:   []suite{{"raftnode", "TestStaleLeaderDoesNotAnswerOthers"}},
	}, {
		what:    "a slow disk ends a member: entries that are not on it yet count as a contradiction to the leader",
		file:    "raftnode/diverged.go",
		old:     "applied := l.raft.applied",
		mutated: "applied := l.raft.raw.BasicStatus().HardState.GetCommit()",
		tests:   []suite{{"raftnode", "TestSlowDiskReplacesEntries"}},
	}, {
		what:    "stale read: a new leader answers others before an entry of its term is committed",
		file:    "raftnode/read.go",
		old:     "r.raft.termCommitted && r.raft.isCurrent()",
		mutated: "r.raft.isCurrent()",
		tests:   []suite{{"raftnode", "TestRegister"}, {"raftnode", "TestRecordingFitsModel"}}, // TestRecordingFitsModel needs the model checker Spin
	}, {
		what: "stale read: a leader answers without asking a majority",
		file: "raftnode/read.go",
		old:  "	r.raft.raw.ReadIndex(binary.BigEndian.AppendUint64(nil, r.id))\n",
		mutated: `	request := binary.BigEndian.AppendUint64(nil, r.id)
	if r.raft.role == raft.StateLeader {
		r.handleReadState(raft.ReadState{Index: r.raft.raw.BasicStatus().GetCommit(), RequestCtx: request})
		return
	}
	r.raft.raw.ReadIndex(request)
`,
		tests: []suite{{"raftnode", "TestRegister|TestStaleLeaderDoesNotAnswerReads"}},
	}, {
		what:    "state transfer: a received database gets its name before it is synced",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "	if err := t.file.Sync(); err != nil {",
		mutated: "	if err := error(nil); err != nil {",
		tests:   []suite{{"tests/crash", "TestStateTransfer"}},
	}, {
		what:    "state transfer: the directory is not synced",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "vfs.RenameDurably(r.fs, t.path, t.final)",
		mutated: "r.fs.Rename(t.path, t.final)",
		tests:   []suite{{"tests/crash", "TestStateTransfer"}},
	}, {
		what:    "state transfer: a damaged database is accepted",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "|| !bytes.Equal(t.hash.Sum(nil), sum)",
		mutated: "|| bytes.Equal(nil, sum)",
		tests:   []suite{{"raftnode/transport", ".*"}},
	}, {
		what:    "files: a .snap file or a backup gets its name before it is synced",
		file:    "backend/vfs/durable.go",
		old:     "		err = f.Sync()",
		mutated: "		err = nil",
		tests:   []suite{{"tests/crash", "TestSnapFiles"}, {"tests/crash", "TestSnapshotSave"}},
	}, {
		what:    "membership: a removed member is not notified",
		file:    "raftnode/transport/service.go",
		old:     "	if err := s.transport.admit(from); err != nil {\n		return err\n	}\n",
		mutated: "",
		tests:   []suite{{"raftnode/transport", "TestRemovedWhileConnected"}, {"tests/simulation", ".*"}},
	}}
}

func storeMutations() []mutation {
	return []mutation{{
		what:    "database: a commit leaves out its newest revision",
		file:    "backend/commit.go",
		old:     "for i := range j.batch.sealedRows {",
		mutated: "for i := range j.batch.sealedRows - min(1, j.batch.sealedRows) {",
		tests:   []suite{{"backend", "TestReopen|TestCrashEndsAtAnEntry"}, {"tests/simulation", ".*"}},
	}, {
		known:   "etcd 13766",
		what:    "database: the applied index is committed before its changes",
		file:    "backend/commit.go",
		old:     "Value: schema.Uint64(j.batch.index)}",
		mutated: "Value: schema.Uint64(j.batch.index + 1)}",
		tests:   []suite{{"backend", "TestCrashEndsAtAnEntry|TestReopen"}, {"tests/crash", "TestKilledMember"}},
	}, {
		known:   "etcd 14685",
		what:    "defragmentation: changes during the copy are not recorded",
		file:    "backend/commit.go",
		old:     "jr.record(small, j, b.next.version())",
		mutated: "_ = jr",
		tests:   []suite{{"backend", "TestMaintenanceUnderLoad|TestKilledDuringDefrag"}},
	}, {
		what:    "defragmentation: the last keys of a piece are dropped",
		file:    "backend/copy.go",
		old:     "		c.loader.Add(k, v)\n",
		mutated: "		if moved%97 != 96 {\n			c.loader.Add(k, v)\n		}\n",
		tests:   []suite{{"backend", "TestMaintenanceUnderLoad|TestDefragShrinks"}, {"tests/crash", "TestKilledMember"}},
	}, {
		what:    "compaction: a live revision is deleted",
		file:    "mvcc/index/compact.go",
		old:     "if stays {",
		mutated: "if stays && rev.Main%5 != 4 {",
		tests:   []suite{{"mvcc", "TestAgainstModel"}, {"tests/simulation", ".*"}},
	}, {
		known:   "etcd 17529",
		what:    "lost watch event: the overflow of a slow client is forgotten",
		file:    "mvcc/watch/dispatch.go",
		old:     "			h.becomeStalledLocked(w, rev)\n",
		mutated: "",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestSlowClients"}},
	}, {
		what:    "lost watch event: catching up starts one revision late",
		file:    "mvcc/watch/dispatch.go",
		old:     "			h.becomeStalledLocked(w, rev)\n",
		mutated: "			h.becomeStalledLocked(w, rev+1)\n",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestSlowClients"}},
	}, {
		known:   "etcd 20221",
		what:    "repeated watch event: an event is sent twice",
		file:    "mvcc/watch/dispatch.go",
		old:     "if rev < w.next || !b.wanted(w) {",
		mutated: "if !b.wanted(w) {",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestOnStore|TestLaggingWatcherDelaysNoOther"}},
	}, {
		what:    "alarms: an alarm does not survive a restart",
		file:    "quota/alarms.go",
		old:     "	batch.Put(schema.Alarm, encodeAlarm(alarm), []byte{})\n",
		mutated: "	_ = batch\n",
		tests:   []suite{{"quota", ".*"}},
	}}
}
