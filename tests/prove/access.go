package main

// accessMutations let users keep or gain access that nobody meant them to have.
func accessMutations() []mutation {
	return []mutation{{
		what:    "access: an empty list item in the users file grants all keys",
		file:    "server/internal/usersfile/file.go",
		old:     "if item.Kind != textfile.Scalar {",
		mutated: "if item.Kind > textfile.Scalar {",
		tests:   []suite{{"server/internal/usersfile", "TestMistakes"}},
	}, {
		what:    "access: a lowered permission stays next to the new one",
		file:    "server/rpc/auth.go",
		old:     "|| !ok ||",
		mutated: "|| ok ||",
		tests:   []suite{{"tests/cluster", "TestLoweredPermission"}},
	}, {
		what:    "access: a watcher gets events between a revocation and its cancellation",
		file:    "mvcc/watch/stream.go",
		old:     "if e.w.denied() {",
		mutated: "if false {",
		tests:   []suite{{"mvcc/watch", "TestDeniedWatcher"}},
	}, {
		what:    "access: an idle watcher is not cancelled when its user loses the permission",
		file:    "server/internal/logins/logins.go",
		old:     "hub.CancelDenied()",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestRevocationCancelsWatchers"}},
	}, {
		what:    "access: the observer of an election gets values after a revocation",
		file:    "server/rpc/election.go",
		old:     "StartRev: startRev, Allowed: allowed}",
		mutated: "StartRev: startRev}",
		tests:   []suite{{"tests/cluster", "TestRevocationEndsElectionsAndLocks"}},
	}}
}
