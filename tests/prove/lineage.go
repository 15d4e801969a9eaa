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
		excuse:  onlyCosts,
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
		file:    "server/internal/lineage/forcing.go",
		old:     `case obstacle != "":`,
		mutated: `case false:`,
		tests:   identity("TestForcingFlagIsForgotten"),
	}, {
		what:    "members: a forgotten flag does not wait for machines that boot",
		file:    "server/internal/startup/lineage.go",
		old:     `r.Forgotten = !forgotten`,
		mutated: `r.Forgotten = false`,
		tests:   identity("TestForcingFlagIsForgotten"),
	}, {
		what: "members: --force-new-cluster acts only once",
		file: "server/internal/lineage/forcing.go",
		old: `case f.Flag == SharedFlag:
		return Ignore`,
		mutated: `case f.Flag != NewFlag:
		return Ignore`,
		tests: identity("TestForcingTwice"),
	}, {
		what:    "members: an emptied member keeps a survivor from being forced",
		file:    "server/boot/census.go",
		old:     ` && !r.hasShortLog(a)`,
		mutated: ``,
		tests:   identity("TestForcedBesideEmptiedMember"),
	}, {
		what:    "members: a forced copy calls its original",
		file:    "server/internal/joining/member.go",
		old:     `!isPeer && slices`,
		mutated: `!isPeer && false && slices`,
		tests:   identity("TestForcedCopyRuns"),
	}, {
		what:    "members: old members take writes beside a forced one",
		file:    "server/selfcheck/successor.go",
		old:     `reason = choice`,
		mutated: `reason = nil`,
		tests:   identity("TestMajorityReturnsBesideForcedMember"),
	}, {
		what:    "members: a forced member that is cut off counts as stopped",
		file:    "server/selfcheck/successor.go",
		old:     `!c.Transport.IsClosed(ctx, u)`,
		mutated: `false`,
		tests:   identity("TestMajorityReturnsBesideForcedMember"),
	}, {
		what:    "members: a member that is held votes",
		file:    "server/selfcheck/successor.go",
		old:     `c.Transport.Mute(reason != nil)`,
		mutated: `c.Transport.Mute(false)`,
		tests:   identity("TestRestartBesideForcedMember"),
	}, {
		what:    "members: two forced members never notice each other",
		file:    "server/internal/joining/strangers.go",
		old:     `overlap(m.Settings.PeerURLs(), m.Record.Home)`,
		mutated: `false`,
		tests:   identity("TestTwoForcedMembers"),
	}, {
		what:    "members: a cluster does not report another one that calls it",
		file:    "server/internal/joining/rivals.go",
		old:     `return m.mu.caller`,
		mutated: `return nil`,
		tests:   identity("TestEmptyClusterBesideRealOne"),
	}, {
		what:    "members: the last member of a second restore stays behind",
		file:    "server/selfcheck/restored.go",
		old:     `case s.Later != 0:`,
		mutated: `case false:`,
		tests:   identity("TestRestoredAgainAndAgain"),
	}, {
		what:    "members: a running cluster of etcd is missed",
		excuse:  needsOthers,
		file:    "server/boot/lost_majority.go",
		old:     `len(more) > asked`,
		mutated: `asked < 0`,
		tests:   []suite{{"server/boot", "TestRunningEtcdIsFound"}},
	}, {
		what:    "members: a start with sudo leaves files of root",
		excuse:  needsOthers,
		file:    "server/boot/disk.go",
		old:     `vfs.Inheriting{}`,
		mutated: `vfs.OS{}`,
		tests:   identity("TestRootRunsForTheOwner"),
	}, {
		what:    "members: --force-new-cluster-on counts empty machines that are no voters",
		file:    "server/boot/census.go",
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
