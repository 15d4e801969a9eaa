package main

// answerMutations break the answers to requests, the handling of very high revisions, and the stopping of members.
func answerMutations() []mutation {
	return []mutation{{
		what:    "answers: a new leader renews a lease that its predecessor has revoked",
		file:    "server/internal/leases/leases.go",
		old:     "l.Node.AppliedTerm() != l.Node.LeadingTerm()",
		mutated: "false",
		also:    [][2]string{{"l.Node.AppliedTerm() < now", "false"}},
		tests:   []suite{{"tests/simulation", "TestRenewalOvertakesRevocationOfFormerLeader"}},
	}, {
		what: "answers: answers about leases have the current revision instead of their own",
		file: "server/rpc/propose.go",
		old:  "			complete(a.GetHeader(), l.headers)\n",
		mutated: "			complete(a.GetHeader(), l.headers)\n			if r.LeaseGrant != nil || r.LeaseRevoke != nil {\n" +
			"				a.GetHeader().Revision = l.headers.Header().Revision\n			}\n",
		tests: []suite{{"server/rpc", "TestAnswersKeepTheirRevision"}, {"tests/simulation", "TestSimulation"}},
	}, {
		what:    "answers: apply sets no revision",
		file:    "server/apply/machine.go",
		old:     "		m.setRevision(value)\n",
		mutated: "",
		tests:   []suite{{"server/apply", "TestAnswersNameTheirRevision"}},
	}, {
		what:    "answers: a sorted range stream is sent in key order",
		file:    "server/rpc/rangestream.go",
		old:     "if r.SortTarget != pb.RangeRequest_KEY && !r.CountOnly {",
		mutated: "if r.SortTarget < 0 {",
		tests:   []suite{{"server/rpc", "TestSortedRangeStream"}, {"tests/e2e/interop/compat", "TestRangeOptions"}},
	}, {
		what:    "revisions: writes continue up to the end of int64 and overflow",
		file:    "mvcc/write.go",
		old:     "if s.Revision() >= revision.Last {",
		mutated: "if s.Revision() < 0 {",
		tests:   []suite{{"mvcc", "TestLastRevision"}, {"server/apply", "TestRevisionsAreUsedUp"}},
	}, {
		what:    "revisions: a restore may raise revisions up to the end of int64",
		file:    "snapshot/restore.go",
		old:     "revision.LastRestored - lastUsed(p.history);",
		mutated: "revision.LastRestored*2 - 1 + revision.LastRestored*2 - lastUsed(p.history);",
		tests:   []suite{{"snapshot", "TestToRevisionWithBump"}},
	}, {
		what:    "revisions: a read of a compacted revision retries forever",
		file:    "mvcc/read.go",
		old:     "if current := s.Revision(); current > rev {",
		mutated: "if current := s.Revision(); current >= rev {",
		tests:   []suite{{"mvcc", "TestReadsBelowTheFloorEnd"}},
	}, {
		what:    "stop: a member that stops waits forever for a call that does not end",
		file:    "server/internal/endpoints/endpoints.go",
		old:     "	case <-time.After(e.Config.RequestTimeout()):\n		e.Logger.Error(",
		mutated: "	case <-make(chan struct{}):\n		e.Logger.Error(",
		tests:   []suite{{"server/internal/endpoints", "TestStopDoesNotWaitForAnEndlessCall"}},
	}}
}
