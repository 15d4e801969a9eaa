package main

// bumpMutations break stores whose revision was increased by a restore.
func bumpMutations() []mutation {
	return []mutation{{
		what:    "bumps: a revision without an entry counts as unused",
		file:    "snapshot/restore.go",
		old:     "return max(history.Newest, history.Compacted)",
		mutated: "return history.Newest",
		tests:   []suite{{"snapshot", "TestRevisionWithoutEntry"}},
	}, {
		what:    "bumps: --found-from lets revisions go backwards",
		file:    "server/internal/startup/founding.go",
		old:     "BumpRevision: s.Config.FoundFromBumpRevision, MarkCompacted: s.Config.FoundFromBumpRevision > 0,",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestFoundFromBumpsRevision"}},
	}, {
		what:    "bumps: a compaction deletes the entry of the newest bump",
		file:    "mvcc/deletion.go",
		old:     "doomed, d.bump = d.bump, bytes.Clone(r.k)",
		mutated: "d.bump = nil",
		tests:   []suite{{"mvcc", "TestHashWithoutBump"}},
	}, {
		what:    "bumps: a member that has lost the entry of a bump counts as corrupt",
		file:    "server/integrity/verdict.go",
		old:     "cmp.Or(withoutBump[a.Sum], a.Sum)",
		mutated: "a.Sum",
		tests:   []suite{{"tests/virtual/integrity", "TestLostEntryOfABump"}},
	}}
}
