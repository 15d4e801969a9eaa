package main

// identityMutations let a member continue although it has lost its log or its data.
func identityMutations() []mutation {
	lost := []suite{{"tests/virtual/identity", "TestLostLog"}}
	return []mutation{{
		what:    "identity: the log of a member is applied to the database of its restored successor",
		file:    "server/boot/belong.go",
		old:     "id != 0 && id != found {",
		mutated: "false && id != found {",
		tests:   []suite{{"server/boot", "TestLogOfAnotherHistory"}},
	}, {
		what:    "identity: without the ID of the log, it is applied to a restored database",
		excuse:  needsOthers,
		file:    "server/boot/belong.go",
		old:     "if bounds.Current > highest {",
		mutated: "if false {",
		tests:   []suite{{"server/boot", "TestLogOfAnotherHistory"}},
	}, {
		what:    "identity: a member that an earlier release has readmitted does not start",
		excuse:  needsOthers,
		file:    "server/boot/belong.go",
		old:     "if found == 0 && member != recovered.Metadata.GetNodeID() {",
		mutated: "if found == 0 && member == 0 {",
		tests:   []suite{{"server/boot", "TestReadmittedByEarlierRelease"}},
	}, {
		known:   "Upkeep a8da55be",
		what:    "identity: a new member that has stopped before its own addition does not start again",
		file:    "server/boot/check.go",
		old:     " && !b.matchesLog(c, log, applied):",
		mutated: ":",
		tests:   []suite{{"server/boot", "TestNewMemberStopsBeforeItsAddition"}},
	}, {
		known:   "Upkeep 24bd175c",
		what:    "identity: a new member stops because a former member had its address",
		file:    "server/selfcheck/refusal.go",
		old:     "!listed && !c.Founds",
		mutated: "!listed && false",
		tests:   []suite{{"server/boot", "TestNewMemberStopsBeforeItsAddition"}},
	}, {
		what:    "identity: a new member that knows only former members is forced beside its cluster",
		file:    "server/boot/lost_majority.go",
		old:     "r.untilCalledFromAfar()",
		mutated: "0",
		tests:   []suite{{"server/boot", "TestNewMemberWaitsForCalls"}},
	}, {
		known:   "Upkeep 2972a8a0",
		what:    "identity: a founder never sends to a peer that has closed a connection when it became a member",
		file:    "raftnode/transport/lane.go",
		old:     "err != nil && err != io.EOF {\n\t\treturn false, err",
		mutated: "err != nil {\n\t\treturn false, endOf(stream, err)",
		tests:   []suite{{"raftnode/transport", "TestConnectionEndsBeforeHello"}},
	}, {
		what:    "identity: a member whose directory was emptied votes",
		file:    "server/selfcheck/lost_log.go",
		old:     "if known.Compare(reaches) <= 0 {",
		mutated: "if known.Compare(reaches) <= 0 || reaches.Term < 2 {",
		tests:   lost,
	}, {
		what:    "identity: a member with an old copy of its directory votes",
		file:    "server/membership/publication.go",
		old:     "		LogTerm: reached.Term, LogIndex: reached.Index, PlainLog: p.PlainLog,\n",
		mutated: "",
		tests:   lost,
	}, {
		what:    "identity: a member publishes the end of its log before the log contains the current start",
		file:    "server/membership/publication.go",
		old:     "revision != published || plain != publishedPlain {",
		mutated: "(revision != published || plain != publishedPlain) && published != 0 {",
		tests:   lost,
	}, {
		what:    "identity: a member publishes the end of its log only when it starts",
		file:    "server/membership/publication.go",
		old:     "		case <-time.After(publicationInterval):",
		mutated: "		case <-ctx.Done():",
		tests:   lost,
	}, {
		what:    "identity: a member that is known to have lost its log starts again",
		file:    "server/internal/startup/startup.go",
		old:     "if note != nil && note.Readmit != 0 {",
		mutated: "if false {",
		tests:   lost,
	}, {
		what:    "identity: a readmitted member stays a learner",
		file:    "server/boot/rebuild.go",
		old:     "	if r.note.Promote {",
		mutated: "	if false {",
		tests:   lost,
	}}
}
