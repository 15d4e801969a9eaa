package main

// engineMutations break the commands for local clusters.
func engineMutations() []mutation {
	const dir = "cmd/internal/engine/"
	return []mutation{{
		what:    "processes: the timeline and expect miss an expired lease",
		file:    dir + "processes.go",
		old:     "err == nil && left.TTL < 0 {",
		mutated: "err != nil && left == nil && id == 0 {",
		tests:   []suite{{"cmd/internal/engine", "TestLeaseExpiresOnProcess"}},
	}, {
		what:    "processes: commands fail once a test has enabled authentication",
		file:    "cmd/internal/relay/relay.go",
		old:     "\t\tr.Fleet.Root.Learn(request)\n",
		mutated: "",
		tests:   []suite{{"cmd/internal/engine", "TestCommandsLogInOnProcess"}},
	}, {
		what:    "processes: a command without the password of root names another cause",
		file:    "internal/fleet/root.go",
		old:     "\tu.refusals.Add(1)\n",
		mutated: "",
		tests:   []suite{{"cmd/internal/engine", "TestCommandsLogInOnProcess"}},
	}, {
		what:    "prompt: a change of the members waits for one that is stopped",
		file:    "internal/fleet/membership.go",
		old:     "hopeless := absent > 0 &&",
		mutated: "hopeless := absent < 0 &&",
		tests:   []suite{{"cmd/internal/engine", "TestHopelessChange"}},
	}, {
		what:    "prompt: restore deletes the data before it checks the snapshot",
		file:    dir + "snapshots.go",
		old:     "\tif err == nil {\n\t\tpath, err = c.files.renameSnapshot(",
		mutated: "\tif err = nil; err == nil {\n\t\tpath, err = c.files.renameSnapshot(",
		tests:   []suite{{"cmd/internal/engine", "TestDamagedSnapshotLeavesTheCluster"}},
	}, {
		what:    "renewals: they use a member that the client does not know",
		file:    "cmd/internal/clientpath/routes.go",
		old:     `if c.port == port && (`,
		mutated: `if (`,
		tests:   []suite{{"cmd/internal/clientpath", "TestStandIn"}},
	}, {
		what:    "renewals: a client never gives up",
		file:    "cmd/internal/clientpath/standin.go",
		old:     `s.leases.setFate(id, gaveUp)`,
		mutated: ``,
		tests:   []suite{{"cmd/internal/clientpath", "TestStandIn"}},
	}, {
		what:    "renewals: they have the permissions of root",
		file:    "cmd/internal/clientpath/calls.go",
		old:     `users[0]`,
		mutated: `users[len(users)-1]`,
		tests:   []suite{{"cmd/internal/engine", "TestRenewalNeedsPermission"}},
	}, {
		what:    "reset: the automatic compaction keeps its phase",
		file:    "cmd/internal/engine/reset.go",
		old:     `flags.AutoCompaction.Enabled() || `,
		mutated: ``,
		tests:   []suite{{"cmd/internal/engine", "TestResetRestartsCompaction"}},
	}}
}
