package main

// exercise is one mechanism that a student reimplements.
type exercise struct {
	// name is the name of the exercise, of its text in docs/exercises, and of the directory for the solution.
	name string
	pkg  string
	// The names of the functions that the student writes, and of existing declarations that help to write them.
	functions, uses []string
	properties      []property
}

// property is a promise of the mechanism, and the test that checks it.
type property struct {
	promise string
	test    string // TestName or TestName/subtest
	pkg     string // package of the test, if it is not that of the exercise
}

// exercises returns the exercises in the order of their numbers.
func exercises() []exercise {
	return []exercise{{
		name:      "01-revision-index",
		pkg:       "mvcc/index",
		functions: []string{"(*entry).put", "(*entry).delete", "(*entry).at"},
		uses:      []string{"entry", "change", "(*entry).push", "(*entry).history", "(*entry).deleted"},
		properties: []property{
			{promise: "a read finds the newest change at or below its revision", test: "TestScripts/history/kept"},
			{promise: "ranges and counts skip keys that do not exist at their revision", test: "TestScripts/ranges/kept"},
			{promise: "a compaction finds the changes that it may drop", test: "TestScripts/compaction/kept"},
			{promise: "a store that uses the index agrees with a simple model", test: "TestAgainstModel", pkg: "mvcc"},
		},
	}, {
		name:      "02-compaction",
		pkg:       "mvcc/index",
		functions: []string{"(*entry).compaction"},
		uses:      []string{"entry", "change", "(*entry).at", "(*entry).history", "(*entry).deleted", "change.deletion", "change.revision"},
		properties: []property{
			{promise: "the value at the compacted revision stays, and older ones go", test: "TestScripts/compaction/kept"},
			{promise: "a long range is compacted in chunks", test: "TestLongRangesAreVisitedInChunks"},
			{promise: "the console predicts correctly which compaction removes a change", test: "TestRemovedBy", pkg: "mvcc"},
			{promise: "reads, hashes and events after random compactions agree with a simple model", test: "TestAgainstModel", pkg: "mvcc"},
		},
	}, {
		name:      "03-watcher",
		pkg:       "mvcc/watch",
		functions: []string{"(*Hub).catchUpRound"},
		uses: []string{"Hub", "pass", "history", "(*Hub).pickLocked", "(*Hub).cancelCompactedLocked", "(*Hub).readHistory", "(*Hub).feedLocked",
			"(*Hub).cancelDamagedLocked", "(*Hub).endPassLocked"},
		properties: []property{
			{promise: "a watcher that starts in the past gets all events, each once", test: "TestScripts/catchup"},
			{promise: "watchers at the same position share one read of the history", test: "TestHistoryIsReadOnce"},
			{promise: "a watcher that lags far behind does not delay the others", test: "TestLaggingWatcherDelaysNoOther"},
			{promise: "after a failed read of the history, the watcher continues", test: "TestStoreFails"},
			{promise: "nothing from before a replacement of the store is delivered after it", test: "TestResetToLowerRevisionWhileCatchingUp"},
			{promise: "random clients, compactions and replacements: each watcher gets its events in order", test: "TestRandomConsistency"},
		},
	}, {
		name:      "04-torn-write",
		pkg:       "raftnode/wal",
		functions: []string{"(*decoder).judge"},
		uses:      []string{"torn", "tornAt", "frame", "(*decoder).laterMark", "hasZeroSector", "allZero", "corrupt"},
		properties: []property{
			{promise: "a log that ends anywhere opens with everything before that point", test: "TestEveryPrefix"},
			{promise: "a changed bit in synced data is reported, never repaired", test: "TestEveryFlip"},
			{promise: "a lost disk sector is a torn write only after the last sync", test: "TestLostSectors"},
			{promise: "damage in the last write is not taken for a torn write", test: "TestFlipInLastWrite"},
			{promise: "a client's value that looks like a log is not believed", test: "TestValueThatLooksLikeALog"},
			{promise: "after a power cut at any moment, all synced entries are there", test: "TestPowerCuts"},
		},
	}, {
		name:      "05-read-index",
		pkg:       "raftnode",
		functions: []string{"(*readIndexer).mayAnswer", "(*readRounds).releaseLocked"},
		uses:      []string{"readIndexer", "readRounds", "readRound", "(*readRound).finish", "(*readRounds).setWaitLocked", "raftState", "(*raftState).isCurrent", "configurations.inForce", "isMajority"},
		properties: []property{
			{promise: "reads see every write that was acknowledged before, and share their requests", test: "TestReadsShareRoundsAndSeeWrites"},
			{promise: "a read waits until its member has applied the read index", test: "TestReadWaitsForApply"},
			{promise: "in a cluster of three, a follower's read takes one exchange with the leader", test: "TestFollowerReadTakesOneExchange"},
			{promise: "a leader that is cut off does not answer other members", test: "TestStaleLeaderDoesNotAnswerOthers"},
			{promise: "during a change of the voters, the leader asks the others", test: "TestOutgoingVotersAreAsked"},
			{promise: "a new leader waits for an entry of its own term", test: "TestRegister/unaware_leader"},
		},
	}, {
		name:      "06-lease-expiry",
		pkg:       "mvcc/lease",
		functions: []string{"(*Lessor).scheduleAllLocked", "(*Lessor).renewedLocked"},
		uses:      []string{"Lessor", "item", "Lease", "(*Lessor).startLocked", "(*Lessor).scheduleCheckpointLocked", "(*Lessor).wakeUp"},
		properties: []property{
			{promise: "a new leader gives each lease its whole TTL, and the time of the election", test: "TestScripts/leader"},
			{promise: "a lease with a checkpoint continues from there", test: "TestScripts/checkpoints"},
			{promise: "a renewal keeps a later deadline, and schedules a checkpoint", test: "TestCancelledCheckpoint"},
			{promise: "hours of random grants, renewals and elections: each lease expires on time", test: "TestRandomAgainstModel"},
		},
	}, {
		name:      "07-quota-alarm",
		pkg:       "quota",
		functions: []string{"Limit.Admit", "(*Alarms).Check"},
		uses:      []string{"Limit", "Limit.Bytes", "Cost", "Alarm", "Alarms", "writes"},
		properties: []property{
			{promise: "a member refuses a request for which its own file has no room", test: "TestAdmission"},
			{promise: "without an alarm, everything is allowed", test: "TestRefusals/a_put_without_an_alarm"},
			{promise: "NOSPACE refuses what adds data", test: "TestRefusals/a_put_during_NOSPACE"},
			{promise: "NOSPACE allows deletes", test: "TestRefusals/a_delete_during_NOSPACE"},
			{promise: "NOSPACE allows compactions", test: "TestRefusals/a_compaction_during_NOSPACE"},
			{promise: "CORRUPT refuses every change of the data", test: "TestRefusals/a_delete_during_CORRUPT"},
			{promise: "CORRUPT refuses compactions", test: "TestRefusals/a_compaction_during_CORRUPT"},
			{promise: "CORRUPT takes precedence over NOSPACE", test: "TestRefusals/a_put_during_both"},
			{promise: "the order of the alarms does not matter", test: "TestRefusals/a_put_during_both_in_reverse"},
			{promise: "an alarm can always be ended", test: "TestRefusals/the_end_of_an_alarm_during_both"},
		},
	}, {
		name:      "08-defragmentation",
		pkg:       "backend",
		functions: []string{"(*copier).update", "(*journal).recordLocked"},
		uses:      []string{"copier", "journal", "touch", "Op", "(*copier).copyFrom", "replay"},
		properties: []property{
			{promise: "a defragmentation returns free pages to the disk", test: "TestDefragShrinks"},
			{promise: "a key that is deleted during the copy does not come back", test: "TestDeletionWhileLevelling"},
			{promise: "a long backlog is copied in chunks", test: "TestBacklogIsCopiedInChunks"},
			{promise: "a compact snapshot, which is made in the same way, has the same content", test: "TestCompactSnapshot"},
			{promise: "under load, the new file has the same content as the old one", test: "TestMaintenanceUnderLoad"},
		},
	}, {
		name:      "09-restore",
		pkg:       "snapshot",
		functions: []string{"(*RestorePlan).bump"},
		uses:      []string{"RestorePlan"},
		properties: []property{
			{promise: "without a bump, the revisions are those of the snapshot", test: "TestRestore/default"},
			{promise: "the restored store refuses the revisions from before, and keeps the data", test: "TestStoreAfterBump"},
			{promise: "no revision is used twice, even if the restore drops the newest ones", test: "TestToRevisionWithBump"},
		},
	}, {
		name:      "10-hashkv",
		pkg:       "mvcc",
		functions: []string{"(*hasher).includes"},
		uses:      []string{"hasher"},
		properties: []property{
			{promise: "the hash is that of etcd, before and after a compaction", test: "TestScripts/compaction"},
			{promise: "a compaction during the hash does not change it", test: "TestHashDuringCompaction"},
			{promise: "random histories have the hash that the definition gives", test: "TestAgainstModel"},
		},
	}}
}
