package main

// startMutations break the quick start of a cluster.
func startMutations() []mutation {
	return []mutation{{
		what:    "start: voters campaign without the agreement of the leader",
		file:    "raftnode/opening.go",
		old:     "func(id uint64) bool { return !o.agreed[id] })",
		mutated: "func(id uint64) bool { return false })",
		tests:   []suite{{"raftnode", "TestReturningMembersDoNotCampaign"}},
	}, {
		what:    "start: a majority elects a leader before the last voter has connected",
		excuse:  onlyCosts,
		file:    "raftnode/opening.go",
		old:     "len(connected)+1 < len(voters)",
		mutated: "len(connected)+1 <= len(voters)/2",
		tests:   []suite{{"raftnode", "TestFirstElection"}},
	}, {
		what:    "start: a member keeps dialling a URL at which the peer never accepts a stream",
		file:    "raftnode/transport/route.go",
		old:     "		r.skipLocked(r.mu.unproven)\n",
		mutated: "",
		tests:   []suite{{"raftnode/transport", "TestUselessURLIsLeft"}},
	}, {
		what:    "start: a member that was redirected to a stranger never tries the next URL",
		file:    "raftnode/transport/route.go",
		old:     "r.skipLocked(r.mu.dialled)",
		mutated: "r.skipLocked(r.mu.via)",
		tests:   []suite{{"tests/simulation", "TestMovesOntoFormerAddresses"}},
	}, {
		what:    "members: a client gets the refusal of a stranger at the leader's address",
		file:    "raftnode/transport/etcd.go",
		old:     "return peerConn{p.connection()}",
		mutated: "return p.connection()",
		tests:   []suite{{"raftnode/transport", "TestRefusalOfStrangerMeansUnavailable"}},
	}, {
		what:    "start: a voter that is behind keeps the others from campaigning",
		excuse:  onlyCosts,
		file:    "raftnode/opening.go",
		old:     "o.last().Compare(Position{m.GetLogTerm(), m.GetIndex()}), ",
		mutated: "",
		tests:   []suite{{"raftnode", "TestFirstElection"}},
	}, {
		what:    "start: a member does not connect to a peer that has just connected to it",
		excuse:  onlyCosts,
		file:    "raftnode/transport/service.go",
		old:     "		p.control.expect()\n",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestStartNeedsNoElectionTimeout"}},
	}}
}
