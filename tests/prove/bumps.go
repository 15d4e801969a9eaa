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
		file:    "server/founding.go",
		old:     "BumpRevision: c.FoundFromBumpRevision, MarkCompacted: c.FoundFromBumpRevision > 0,",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestFoundFromBumpsRevision"}},
	}}
}
