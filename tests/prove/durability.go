package main

// durabilityMutations lose an acknowledged write, or hide it from a read, a watcher or a restore.
func durabilityMutations() []mutation {
	return []mutation{{
		what:    "log: a sync does not reach the disk",
		pkg:     "raftnode/wal",
		old:     "if err := w.syncData(w.file, w.unsynced, w.off); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests: []suite{
			{"tests/crash", "TestLog"},
			{"raftnode/wal", "TestPowerCuts"},
			{"raftnode", "TestPowerCutOfAll"},
		},
	}, {
		what:    "log: a new segment gets its name before its header is synced",
		pkg:     "raftnode/wal",
		old:     "err = w.syncData(ready.file, w.enc.buf, int64(n))",
		mutated: "err = nil",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "a log is cut off where the file system wrongly reports a hole",
		excuse:  needsOthers,
		pkg:     "raftnode/wal",
		old:     "if allZero(buf) {",
		mutated: "if true {",
		tests:   []suite{{"raftnode/wal", "TestReadSegmentWithHoles"}},
	}, {
		what:    "log: a new vote is not synced",
		pkg:     "raftnode/wal",
		old:     "|| hs.GetTerm() != w.state.GetTerm() || hs.GetVote() != w.state.GetVote()",
		mutated: "",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: a segment is released while it is needed",
		pkg:     "raftnode/wal",
		old:     "w.segments[n+1].first <= index &&",
		mutated: "w.segments[n+1].first <= index+20 &&",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: synced writes are not marked, so lost ones look like a torn tail",
		pkg:     "raftnode/wal",
		old:     "\tw.mark()\n",
		mutated: "",
		tests:   []suite{{"raftnode/wal", "TestLostSectors"}},
	}, {
		what:    "log: a client's value that looks like a log record is read as one",
		pkg:     "raftnode/wal",
		old:     "!ok || d.nonce != 0 && nonce != d.nonce {",
		mutated: "nonce == 1 && ok {",
		tests:   []suite{{"raftnode/wal", "TestValueThatLooksLikeALog"}, {"tests/crash", "TestLog"}},
	}, {
		what:    "log: a state transfer takes effect without its hard state",
		pkg:     "raftnode/wal",
		old:     "if c.isTransfer(s) {",
		mutated: "if false {",
		tests:   []suite{{"tests/crash", "TestLog"}},
	}, {
		what:    "log: raft gets its answer before the log is synced",
		pkg:     "raftnode",
		old:     "\tif err := a.wal.Sync(); err != nil {\n\t\treturn err\n\t}\n\tif release {",
		mutated: "\tif err := a.wal.Flush(); err != nil {\n\t\treturn err\n\t}\n\tif release {",
		tests: []suite{
			{"raftnode", "TestPowerCutOfAll|TestRegister"},
			{"tests/cluster", "TestAllAreKilled"},
			{"tests/simulation", ".*"},
		},
	}, {
		what:    "log: the last command of a shared entry is dropped after its acknowledgement",
		pkg:     "raftnode",
		old:     "\tfor _, p := range group {\n\t\tb = binary",
		mutated: "\tfor _, p := range group[:len(group)-1] {\n\t\tb = binary",
		tests:   []suite{{"raftnode", "TestCoalescing|TestCommandsGatherDuringSync"}},
	}, {
		what:    "stale read: raft is not asked",
		pkg:     "server/api/services",
		old:     "return r.Self.Node.LinearizableRead(ctx)",
		mutated: "return nil",
		tests:   []suite{{"tests/cluster", "TestNoStaleReads"}, {"tests/simulation", "TestSimulation"}},
	}, {
		what:    "stale read: the member answers before it has applied enough entries",
		pkg:     "raftnode",
		old:     "r.mu.applying[i].index <= applied; i++",
		mutated: "r.mu.applying[i].index <= applied+1; i++",
		tests:   []suite{{"raftnode", "TestReadsShareRoundsAndSeeWrites|TestReadWaitsForApply"}},
	}, {
		what:    "stale read: a leader that is cut off answers a follower that is cut off with it",
		pkg:     "raftnode",
		old:     "len(voters) <= 3 && slices.Contains(voters, a) && slices.Contains(voters, b)",
		mutated: "slices.Contains(voters, a)",
		tests:   []suite{{"raftnode", "TestStaleLeaderDoesNotAnswerOthers"}},
	}, {
		// TestRecordingFitsModel needs the model checker Spin
		what:    "stale read: a new leader answers others before an entry of its term is committed",
		pkg:     "raftnode",
		old:     "r.raft.termCommitted && r.raft.isCurrent()",
		mutated: "r.raft.isCurrent()",
		tests:   []suite{{"raftnode", "TestRegister"}, {"raftnode", "TestRecordingFitsModel"}},
	}, {
		what: "stale read: a leader answers without asking a majority",
		pkg:  "raftnode",
		old:  "\tr.raft.raw.ReadIndex(binary.BigEndian.AppendUint64(nil, r.id))\n",
		mutated: "\trequest := binary.BigEndian.AppendUint64(nil, r.id)\n" +
			"\tif r.raft.role == raft.StateLeader {\n" +
			"\t\tr.handleReadState(raft.ReadState{Index: r.raft.raw.BasicStatus().GetCommit(), RequestCtx: request})\n" +
			"\t\treturn\n" +
			"\t}\n" +
			"\tr.raft.raw.ReadIndex(request)\n",
		tests: []suite{{"raftnode", "TestRegister|TestStaleLeaderDoesNotAnswerReads"}},
	}, {
		what:    "raft: a sole voter reads before it has applied its committed entries",
		pkg:     "raftnode",
		old:     "n.indexes.applied.Load() >= index\n",
		mutated: "index > 0\n",
		tests:   []suite{{"raftnode", "TestSoleVoterReads"}},
	}, {
		what:    "raft: a former sole voter reads without asking the other voters",
		pkg:     "raftnode",
		old:     "r.shared.led.Load() != led {",
		mutated: "r.shared.led.Load() == nil {",
		tests:   []suite{{"raftnode", "TestFormerSoleVoterAsksOthers"}},
	}, {
		what:    "state transfer: a received database gets its name before it is synced",
		pkg:     "raftnode/transport",
		old:     "\tif err := t.file.Sync(); err != nil {",
		mutated: "\tif err := error(nil); err != nil {",
		tests:   []suite{{"tests/crash", "TestStateTransfer"}},
	}, {
		what:    "state transfer: a damaged database is accepted",
		pkg:     "raftnode/transport",
		old:     "|| !bytes.Equal(t.hash.Sum(nil), sum)",
		mutated: "|| bytes.Equal(nil, sum)",
		tests:   []suite{{"raftnode/transport", ".*"}},
	}, {
		what:    "files: a .snap file or a backup gets its name before it is synced",
		pkg:     "internal/vfs",
		old:     "\t\terr = f.Sync()",
		mutated: "\t\terr = nil",
		tests:   []suite{{"tests/crash", "TestSnapFiles"}, {"tests/crash", "TestSnapshotSave"}},
	}, {
		what:    "database: a commit leaves out its newest revision",
		pkg:     "backend",
		old:     "for i := range j.batch.sealedRows {",
		mutated: "for i := range j.batch.sealedRows - min(1, j.batch.sealedRows) {",
		tests:   []suite{{"backend", "TestReopen|TestCrashEndsAtAnEntry"}, {"tests/simulation", ".*"}},
	}, {
		what:    "defragmentation: the last keys of a chunk are dropped",
		pkg:     "backend",
		old:     "\t\tc.loader.Add(from.Key, from.Value)\n",
		mutated: "\t\tif moved%97 != 96 {\n\t\t\tc.loader.Add(from.Key, from.Value)\n\t\t}\n",
		tests: []suite{
			{"backend", "TestMaintenanceUnderLoad|TestDefragShrinks"},
			{"tests/crash", "TestKilledMember"},
		},
	}, {
		what:    "defragmentation: keys that are deleted between two chunks stay in the copy",
		pkg:     "backend",
		old:     "\treturn moved, atEnd, vfs.StartWriteBack(c.file)",
		mutated: "\tc.journal.reached(c.revisions.Last(), 0)\n\treturn moved, atEnd, vfs.StartWriteBack(c.file)",
		tests:   []suite{{"backend", "TestDeletionWhileLevelling"}},
	}, {
		what:    "compaction: a live revision is deleted",
		pkg:     "mvcc/index",
		old:     "if stays {",
		mutated: "if stays && rev.Main%5 != 4 {",
		tests:   []suite{{"mvcc", "TestAgainstModel"}, {"tests/simulation", ".*"}},
	}, {
		what:    "debt: a compaction skips half of a split leaf",
		pkg:     "mvcc/index",
		old:     "tidyUntil: s.leaf.tidyUntil",
		mutated: "tidyUntil: math.MaxInt64",
		tests:   []suite{{"mvcc/index", "TestDropAgreesWithCompact"}},
	}, {
		what:    "lost watch event: catching up starts one revision late",
		pkg:     "mvcc/watch",
		old:     "\t\t\th.becomeStalledLocked(w, rev)\n",
		mutated: "\t\t\th.becomeStalledLocked(w, rev+1)\n",
		tests:   []suite{{"mvcc/watch", "TestRandomConsistency|TestSlowClients"}},
	}, {
		what:    "alarms: an alarm does not survive a restart",
		pkg:     "quota",
		old:     "\tbatch.Put(schema.Alarm, encodeAlarm(alarm), []byte{})\n",
		mutated: "\t_ = batch\n",
		tests:   []suite{{"quota", ".*"}},
	}, {
		what:    "rebuild: the log is discarded for every image",
		pkg:     "server/cluster/boot",
		old:     "if got.Term != termAt(r.log, got.Index) {",
		mutated: "if got.Index > 0 {",
		tests:   []suite{{"tests/virtual/integrity", "TestRebuildAtStartLosesNothing"}},
	}, {
		what:    "rebuild: one of two members that differ is trusted",
		pkg:     "server/cluster/boot",
		old:     "a.SetSums(resp.Hash, resp.HashWithBump)",
		mutated: "a.SetSums(0, 0)",
		tests:   []suite{{"tests/virtual/integrity", "TestRebuildAtStartRefusals"}},
	}, {
		what:    "database: a stored free list is trusted",
		pkg:     "backend/internal/boltfile",
		old:     "return renewMeta(f, func(m *boltMeta) { m.freeList = noFreeList })",
		mutated: "return nil",
		tests:   []suite{{"backend/internal/boltfile", "TestFreeListIsVerified"}},
	}, {
		what:    "directory sync fails: a new file keeps its name",
		pkg:     "internal/vfs",
		old:     "if err == nil || replaces {",
		mutated: "if err == nil || replaces || true {",
		tests: []suite{
			{"tests/support/testfs", "TestFailedDirectorySync"},
			{"raftnode/transport", "TestSnapshotThatFails"},
			{"snapshot", "TestRestoreCannotSync"},
		},
	}, {
		what:    "directory sync fails: the replaced database is truncated",
		pkg:     "backend",
		old:     "old.mayReturn = true",
		mutated: "old.mayReturn = false",
		tests:   []suite{{"backend", "TestReplacedFileMayReturn"}},
	}, {
		what:    "directory sync fails: the next start relies on the names of the log's files",
		pkg:     "raftnode/wal",
		old:     "if err := e.fs.SyncDir(e.dir); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"raftnode/wal", "TestFailedDirectorySync"}},
	}, {
		what:    "backup: after an unknown outcome, the manifest stays without its data",
		pkg:     "snapshot/backup",
		old:     "o.Repository.Remove(ctx, m); removeErr != nil",
		mutated: "o.Repository.store.Delete(ctx, m.Object.Name); removeErr != nil",
		tests:   []suite{{"snapshot/backup", "TestManifestWithUnknownOutcome"}},
	}, {
		what:    "damage: a snapshot ends before it is checked",
		pkg:     "backend",
		old:     "if end == s.size ||",
		mutated: "if end > s.size ||",
		tests:   []suite{{"mvcc", "TestEveryReaderFindsDamage"}},
	}, {
		what:    "damage: checksums are not saved while a member runs",
		pkg:     "mvcc",
		old:     "savesChecksums := c.cfg.Always &&",
		mutated: "savesChecksums := false &&",
		tests:   []suite{{"tests/virtual/integrity", "TestDamageAfterCrashOfLoneMember"}},
	}, {
		what:    "damage: an outvoted member serves keys after a disarm",
		pkg:     "server/maintenance/repair",
		old:     "(h.verdict.stands() || h.hasAlarm())",
		mutated: "h.hasAlarm()",
		tests:   []suite{{"tests/virtual/integrity", "TestOutvotedMemberStaysWithdrawnAfterADisarm"}},
	}, {
		what:    "locks: a call that was given up deletes the key of its repetition",
		pkg:     "server/api/rpc",
		old:     "r.Compare = append(r.Compare, modifiedAt(p.key, p.mod))",
		mutated: "",
		tests: []suite{
			{"tests/support/linearizability", "TestRepeatedLocks"},
			{"tests/cluster", "TestRepeatedCallKeepsItsKey"},
		},
	}, {
		what:    "damage: a start takes its checksums from damaged changes",
		pkg:     "mvcc",
		old:     "view.DamagedUpTo() > got.confirmed &&",
		mutated: "false &&",
		tests:   []suite{{"mvcc", "TestDamageWhileStopped"}},
	}, {
		what:    "damage: members compare their leases as of different entries",
		pkg:     "backend",
		old:     "v.pending = append(v.pending, p.mu.open.ops)",
		mutated: "",
		tests:   []suite{{"tests/virtual/integrity", "TestComparisonWhileLeasesChange"}},
	}, {
		what:    "power cut: the commits of the database are not synced",
		pkg:     "server",
		old:     "c.UnsafeNoFsync || disk.NoSync,",
		mutated: "true,",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringCommit"}},
	}, {
		what: "power cut: a defragmented copy is not synced before the rename",
		pkg:  "backend",
		also: [][2]string{{"d.newDB.Sync()", "error(nil)"}},
		old:  "\treturn d.b.pipeline.exclusively(d.ctx, d.finish)",
		mutated: "\treturn d.b.pipeline.exclusively(d.ctx, func() error {\n" +
			"\t\td.b.cfg.NoSync = true\n" +
			"\t\tdefer func() { d.b.cfg.NoSync, d.b.current.db.NoSync = false, false }()\n" +
			"\t\treturn d.finish()\n" +
			"\t})",
		tests: []suite{{"tests/cluster", "TestPowerCutDuringDefragmentation"}},
	}, {
		what:    "power cut: the file of a state transfer is not synced",
		pkg:     "raftnode/transport",
		old:     "if err := t.file.Sync(); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringStateTransfer"}},
	}, {
		what:    "recovery: a single member that moves loses its last committed entries",
		pkg:     "server/cluster/boot",
		old:     "for len(rest) > 0 && !raftnode.ChangesMembership(rest[0]) {",
		mutated: "for len(rest) > 0 && raftnode.ChangesMembership(rest[0]) {",
		tests:   []suite{{"tests/cluster", "TestLoneMemberMoves"}},
	}, {
		what:    "restore: the hash of the copy is ignored",
		pkg:     "snapshot",
		old:     "cmp.Or(err, verify(), contentErr)",
		mutated: "cmp.Or(err, contentErr)",
		tests:   []suite{{"snapshot", "TestRestoreChecksItsCopy"}},
	}, {
		what:    "start: the checkpoint of another database is accepted",
		pkg:     "mvcc",
		old:     "if bytes.Equal(stored, id[:]) {",
		mutated: "if len(stored) > 0 {",
		tests:   []suite{{"mvcc", "TestCheckpointOfAnotherState"}},
	}, {
		what:    "start: a checkpoint contains changes that the database may lose",
		pkg:     "mvcc",
		old:     "\tfor {\n\t\tif err := b.Flush(ctx); err != nil {",
		mutated: "\tfor newest < 0 {\n\t\tif err := b.Flush(ctx); err != nil {",
		tests:   []suite{{"mvcc", "TestCheckpointIsDurable"}},
	}, {
		what:    "start: the free list contains pages in use",
		pkg:     "backend/internal/boltfile",
		old:     "if w.seen[id] {\n\t\t\tcontinue",
		mutated: "if w.seen[id] && id%97 > 0 {\n\t\t\tcontinue",
		tests:   []suite{{"backend/internal/boltfile", "TestFreeListOfLargeFile"}},
	}, {
		what:    "clocks: a leader whose clock is ahead deletes backups too early",
		pkg:     "snapshot/backup",
		old:     "if ctx.Value(clockKey{}) != nil && i.written.Before(now) {",
		mutated: "if false {",
		tests:   []suite{{"snapshot/backup", "TestAgeByAClockThatIsAhead"}},
	}, {
		what:    "clocks: a leader whose clock is ahead compacts the whole retention window",
		pkg:     "mvcc/autocompact",
		old:     "if gap > 2*interval {",
		mutated: "if false {",
		tests: []suite{
			{"server/state/apply", "TestClockAheadKeepsTheWindow"},
			{"tests/virtual/maintenance", "TestRetentionUnderClocksThatDiffer"},
		},
	}, {
		what:    "backups: a backup is written to the mount point of a file system that is not mounted",
		pkg:     "snapshot/backup",
		old:     "if usedBefore && ",
		mutated: "if false && ",
		tests:   []suite{{"snapshot/backup", "TestMissingRepository"}, {"tests/virtual/backups", "TestUnmounted"}},
	}, {
		what:    "backups: the retention removes a backup whose manifest is archived",
		pkg:     "snapshot/backup",
		old:     "case f.archived:",
		mutated: "case false:",
		tests:   []suite{{"snapshot/backup", "TestArchiveOnlyAddsToWhatIsKept"}},
	}, {
		what:    "models: entries are dropped from memory before the database on disk contains them",
		pkg:     "raftnode",
		old:     "c.limitByHold(min(c.cfg.StateMachine.Durable(), c.applied.Load()))",
		mutated: "c.limitByHold(c.applied.Load())",
		tests:   []suite{{"raftnode", "TestDroppedLogFitsModel"}},
	}, {
		what:    "models: the log is not kept for a rebuild",
		pkg:     "raftnode",
		old:     "\treturn min(limit, h.index)\n",
		mutated: "\treturn limit\n",
		tests:   []suite{{"tests/virtual/integrity", "TestReplacedDatabaseFitsModel"}},
	}}
}
