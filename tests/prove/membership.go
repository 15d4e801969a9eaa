package main

// membershipMutations break changes of the membership.
func membershipMutations() []mutation {
	return []mutation{{
		what:    "membership: a removal of the last voter in the log ends the member at every start",
		file:    "server/member/cluster.go",
		old:     "case !c.hasVoterExceptLocked(id):",
		mutated: "case false:",
		tests:   []suite{{"server/boot", "TestLastVoterIsRemovedInLog"}},
	}, {
		what:    "membership: the leader appends the removal of the last voter",
		file:    "raftnode/confchange.go",
		old:     "} else if leavesNoVoter(c.raft.conf.inForce(), cc) {",
		mutated: "} else if leavesNoVoter(c.raft.conf.inForce(), cc) && false {",
		tests:   []suite{{"raftnode", "TestLastVoterIsNotRemoved"}},
	}, {
		what:    "membership: the leader appends a forwarded change that ends all members",
		file:    "raftnode/loop.go",
		old:     "if err := l.changes.check(m.Entries); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"raftnode", "TestHarmfulChangesAreNotAppended"}},
	}, {
		what:    "membership: a learner that is forced to be alone gets no vote",
		file:    "server/boot/forced.go",
		old:     "if !found || own.IsLearner {",
		mutated: "if !found {",
		tests:   []suite{{"server/boot", "TestOnlyTheLearnerSurvives"}},
	}, {
		what:    "membership: an interrupted --force-new-cluster is not completed",
		file:    "server/boot/membership.go",
		old:     "cc.GetId() == 0",
		mutated: "cc.GetId() == 1",
		tests:   []suite{{"server/boot", "TestOnlyTheLearnerSurvives"}},
	}, {
		what:    "membership: a start applies changes that the members have refused",
		file:    "server/boot/membership.go",
		old:     "err = m.cluster.Check(change)",
		mutated: "",
		tests:   []suite{{"server/boot", "TestMemberIsAddedTwice"}},
	}, {
		what:    "membership: the removed leader does not transfer leadership",
		excuse:  onlyCosts,
		file:    "raftnode/succession.go",
		old:     "!removes(lead, ents)",
		mutated: "!removes(0, ents)",
		tests:   []suite{{"raftnode", "TestWritesContinueWhileTheLeaderIsRemoved"}, {"tests/cluster", "TestTheLeaderIsRemoved"}},
	}, {
		what:    "membership: a transfer of leadership depends on a single message",
		excuse:  onlyCosts,
		file:    "raftnode/succession.go",
		old:     "	s.callAgain()\n",
		mutated: "",
		tests:   []suite{{"raftnode", "TestWritesContinueWhileTheLeaderIsRemoved"}},
	}, {
		what:    "membership: a removed member stops without answering the call that has removed it",
		file:    "raftnode/confchange.go",
		old:     "l.removedTicks = removalTicks",
		mutated: "l.life.fail(ErrRemoved)",
		tests:   []suite{{"raftnode", "TestRemovedMemberLearnsItFromOthers"}},
	}, {
		what:    "membership: a learner refuses logins",
		file:    "server/rpc/interceptors.go",
		old:     "*pb.MemberListRequest, *pb.AuthenticateRequest,",
		mutated: "*pb.MemberListRequest,",
		tests:   []suite{{"tests/cluster", "TestLearnerServesClientsAndProbes"}},
	}}
}
