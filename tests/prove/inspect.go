package main

// inspectMutations break the code that shows the internal state of a member.
func inspectMutations() []mutation {
	return []mutation{{
		what:    "inspect: a deletion is shown as surviving the compaction that removes it",
		excuse:  onlyCosts,
		file:    "mvcc/index/changes.go",
		old:     "return rev.Main + 1",
		mutated: "return rev.Main + 2",
		tests:   []suite{{"mvcc", "TestRemovedBy"}},
	}, {
		what:    "inspect: old values are counted as current ones",
		excuse:  onlyCosts,
		file:    "mvcc/survey.go",
		old:     "live.Revisions.Contains(change.Rev, &cursor)",
		mutated: "live.Revisions.Contains(change.Rev, &cursor) || !change.Deletion",
		tests:   []suite{{"mvcc", "TestSurvey"}},
	}, {
		what:    "inspect: keys beyond the number that a pass over the file can remember are left out",
		excuse:  onlyCosts,
		file:    "mvcc/file_live.go",
		old:     "high < math.MaxUint64; low",
		mutated: "high == 0; low",
		tests:   []suite{{"mvcc", "TestFileAnswersAsTheStore"}},
	}, {
		what:    "inspect: a key in a folded group starts the group again",
		file:    "server/inspect/groups.go",
		old:     "if g.folded && last > 0 {",
		mutated: "if g.folded && last > 99 {",
		tests:   []suite{{"server/inspect", "TestUsageIsTheSum"}},
	}, {
		what:    "inspect: a later request gets an old answer",
		file:    "server/inspect/shared.go",
		old:     "|| s.ended.Before(moment)",
		mutated: "",
		tests:   []suite{{"server/inspect", "TestOneReadsForAll"}},
	}, {
		what:    "inspect: a client that does not read delays the others",
		file:    "server/inspect/shared.go",
		old:     "		return o.err\n	default:\n	}",
		mutated: "		return o.err\n	}",
		tests:   []suite{{"server/inspect", "TestSlowReceiverDelaysNoOtherCaller"}},
	}, {
		what:    "inspect: control characters in a value reach the terminal",
		file:    "server/inspect/text.go",
		old:     "if !plain(text) {",
		mutated: "if text == \"\" {",
		tests:   []suite{{"server/inspect", "TestText"}},
	}, {
		what:    "census: a page on the path to the next piece is counted twice",
		excuse:  onlyCosts,
		file:    "backend/internal/boltfile/census.go",
		old:     "if c.kinds[pg.id] == kind|owner {",
		mutated: "if c.kinds[pg.id] == kind|owner && kind == kindLeaf {",
		tests:   []suite{{"backend", "TestCensus"}},
	}, {
		what:    "page view: a free page is shown with its former content",
		excuse:  onlyCosts,
		file:    "backend/internal/boltfile/page.go",
		old:     "if err != nil || pg.flags == flagLeaf || pg.count == 0 {\n			return nil",
		mutated: "if err != nil || pg.flags == flagLeaf || pg.count == 0 {\n			return path",
		tests:   []suite{{"backend", "TestPage"}},
	}}
}
