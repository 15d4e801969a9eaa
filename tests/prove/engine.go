package main

// engineMutations break the commands for local clusters.
func engineMutations() []mutation {
	const dir = "internal/harness/engine/"
	return []mutation{{
		what:    "processes: the timeline and expect miss an expired lease",
		file:    dir + "processes.go",
		old:     "err == nil && left.TTL < 0 {",
		mutated: "err != nil && left == nil && id == 0 {",
		tests:   []suite{{"internal/harness/engine", "TestLeaseExpiresOnProcess"}},
	}, {
		what:    "processes: commands fail once a test has enabled authentication",
		file:    "internal/harness/relay/relay.go",
		old:     "\t\tr.Fleet.Root.Learn(request)\n",
		mutated: "",
		tests:   []suite{{"internal/harness/engine", "TestCommandsLogInOnProcess"}},
	}, {
		what:    "processes: a command without the password of root names another cause",
		file:    "internal/harness/fleet/root.go",
		old:     "\tu.refusals.Add(1)\n",
		mutated: "",
		tests:   []suite{{"internal/harness/engine", "TestCommandsLogInOnProcess"}},
	}, {
		what:    "prompt: a change of the members waits for one that is stopped",
		file:    "internal/harness/fleet/membership.go",
		old:     "hopeless := absent > 0 &&",
		mutated: "hopeless := absent < 0 &&",
		tests:   []suite{{"internal/harness/engine", "TestHopelessChange"}},
	}, {
		what:    "prompt: restore deletes the data before it checks the snapshot",
		file:    dir + "snapshots.go",
		old:     "\tif err == nil {\n\t\tpath, err = c.files.renameSnapshot(",
		mutated: "\tif err = nil; err == nil {\n\t\tpath, err = c.files.renameSnapshot(",
		tests:   []suite{{"internal/harness/engine", "TestDamagedSnapshotLeavesTheCluster"}},
	}, {
		what:    "renewals: the lease is not renewed at the end of a jump",
		file:    "internal/harness/clientpath/breaks.go",
		old:     `s.renewAll(atOnce)`,
		mutated: ``,
		tests:   []suite{{"internal/harness/clientpath", "TestStandInBridgesJumps"}},
	}, {
		what:    "renewals: the clock does not wait for a client that is behind",
		file:    "internal/harness/clientpath/breaks.go",
		old:     `Virtual: k.confirmed, Real: k.real,`,
		mutated: `Virtual: time.Now(), Real: virtualtime.Real(),`,
		tests:   []suite{{"internal/harness/clientpath", "TestClockWaitsForTheClient"}},
	}, {
		what:    "renewals: they have the permissions of root",
		file:    "internal/harness/clientpath/calls.go",
		old:     `users[0]`,
		mutated: `users[len(users)-1]`,
		tests:   []suite{{"internal/harness/engine", "TestRenewalNeedsPermission"}},
	}, {
		what:    "reset: the automatic compaction keeps its phase",
		file:    "internal/harness/engine/reset.go",
		old:     `flags.AutoCompaction.Enabled() || `,
		mutated: ``,
		tests:   []suite{{"internal/harness/engine", "TestResetRestartsCompaction"}},
	}}
}
