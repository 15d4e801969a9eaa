package main

// lineageMutations break the four rules by which a cluster knows its own members.
func lineageMutations() []mutation {
	identity := func(test string) []suite { return []suite{{"tests/virtual/identity", test}} }
	return []mutation{{
		what:    "members: one peer's word removes a member",
		file:    "server/selfcheck/removal.go",
		old:     "case isMajority && confirming > 1:",
		mutated: "case confirming > 0:",
		tests:   identity("TestOnePeerRemovesNobody"),
	}, {
		what:    "members: a member that an operator removes during a partition joins again",
		file:    "server/selfcheck/removal.go",
		old:     "byOperator && c.StaysOut && c.IsReady()",
		mutated: "false",
		tests:   identity("TestRemovedDuringPartitionStaysOut"),
	}, {
		what:    "members: a machine without a log sets its database aside although no majority runs",
		file:    "server/internal/joining/witness.go",
		old:     "return a.From.HasLeader && IsFrom(",
		mutated: "return IsFrom(",
		tests:   identity("TestDataIsKeptUntilMajorityRuns"),
	}, {
		what:    "members: old data stays on a full disk",
		file:    "server/boot/aside.go",
		old:     "free >= databaseBytes+roomForLog",
		mutated: "free >= 0",
		tests:   identity("TestDataIsKeptUntilMajorityRuns"),
	}, {
		what:    "members: a recent copy of a disk fails at every start",
		file:    "server/internal/lifetime/watchdog.go",
		old:     "&& w.Config.RebuildFromPeers:",
		mutated: "&& w.Config == nil:",
		tests:   identity("TestFilesAreRepaired"),
	}, {
		what:    "members: each start of a member that fails counts as a sign of life",
		file:    "raftnode/transport/peer.go",
		old:     "steadyContact = 3 * time.Second",
		mutated: "steadyContact = 0",
		tests:   identity("TestCrashLoopIsNoSignOfLife"),
	}, {
		what:    "members: a call without a hello is answered by whoever has the address",
		file:    "raftnode/transport/service.go",
		old:     "append(t.checking(), options...)...",
		mutated: "options...",
		tests:   []suite{{"raftnode/transport", "TestCallsNameTheirReceiver"}},
	}, {
		what:    "members: a member cannot start on a full disk if its list has changed",
		file:    "server/internal/startup/lineage.go",
		old:     "vfs.IsFull(err) &&",
		mutated: "vfs.IsFull(nil) &&",
		tests:   []suite{{"tests/simulation", "TestStartOnFullDiskAfterChange"}},
	}, {
		what:    "members: a restored cluster has the lineage of the old one",
		file:    "server/internal/lineage/start.go",
		old:     "return restored(s.Cluster, s.Revision)",
		mutated: "return s.Cluster",
		tests:   identity("TestRestoredBesideOldMember"),
	}, {
		what:    "members: a forced member keeps its lineage",
		file:    "server/internal/lineage/start.go",
		old:     "return forced()",
		mutated: "return r.Lineage",
		tests:   identity("TestMemberOfForcedCopyMeetsOriginal"),
	}, {
		what:    "members: a copy at another place takes the place of its original",
		file:    "server/boot/copied.go",
		old:     "len(record.Join) == 0",
		mutated: "len(record.Join) >= 0",
		tests:   identity("TestCopiesFormTheirOwnCluster"),
	}, {
		what:    "members: a member is forced although its cluster runs",
		file:    "server/boot/lost_majority.go",
		old:     `case runs == "":`,
		mutated: "case true:",
		tests:   identity("TestForcingFlagIsForgotten"),
	}, {
		what:    "members: --force-new-cluster acts at every start",
		file:    "server/internal/startup/lineage.go",
		old:     "cfg.ForceNewCluster && !record.Forced",
		mutated: "cfg.ForceNewCluster",
		tests:   identity("TestForcingTwice"),
	}, {
		what:    "members: --force-new-cluster-on counts empty machines that are no voters",
		file:    "server/boot/lost_majority.go",
		old:     "slices.Contains(m.PeerURLs, a.url) && a.From.MemberId == 0",
		mutated: "a.From.MemberId == 0",
		tests:   identity("TestForcedOnlyAfterLossOfVoters"),
	}, {
		what:    "members: the original of a clone that has started first waits forever",
		file:    "server/selfcheck/duplicate.go",
		old:     "own.PeerURLs = c.listedURLs(ctx, own.PeerURLs)",
		mutated: "",
		tests:   identity("TestCloneStartsFirst"),
	}, {
		what:    "members: a cluster without --join admits every machine",
		file:    "server/internal/joining/member.go",
		old:     "!m.Settings.Joins() && !m.WantsVoters()",
		mutated: "false",
		tests:   identity("TestJoiningNeedsConsent"),
	}, {
		what:    "members: a new machine joins every cluster that calls it",
		file:    "server/internal/founding/decide.go",
		old:     "case !a.Caller, a.Err != nil && !a.Stranger, a.Cluster != 0 && slices.Equal(a.List, s.List):",
		mutated: "case true:",
		tests:   identity("TestNewClusterAtAddressOfLostVoter"),
	}}
}
