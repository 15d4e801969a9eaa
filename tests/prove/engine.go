package main

// engineMutations break the commands for clusters of processes.
func engineMutations() []mutation {
	const dir = "internal/engine/"
	return []mutation{{
		what:    "processes: the timeline and expect miss an expired lease",
		file:    dir + "processes.go",
		old:     "err == nil && left.TTL < 0 {",
		mutated: "err != nil && left == nil && id == 0 {",
		tests:   []suite{{"internal/engine", "TestLeaseExpiresOnProcess"}},
	}, {
		what:    "processes: commands fail once a test has enabled authentication",
		file:    dir + "relay.go",
		old:     "\t\tr.observer.root.learn(request)\n",
		mutated: "",
		tests:   []suite{{"internal/engine", "TestCommandsLogInOnProcess"}},
	}}
}
