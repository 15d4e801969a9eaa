package main

// localMutations break what a local cluster remembers, and the checks of tests.
func localMutations() []mutation {
	return []mutation{{
		what:    "local cluster: the next run forgets the flags",
		file:    "cmd/upkeep/local/remember.go",
		old:     "keep(&plan.Flags, last.Flags, o.given[\"--\"])",
		mutated: "",
		tests:   []suite{{"cmd/upkeep/local", "TestNextRun"}},
	}, {
		what:    "local cluster: a crash leaves half of the members replaced",
		file:    "cmd/upkeep/local/datadir.go",
		old:     "return d.completeRefounding()",
		mutated: "return nil",
		tests:   []suite{{"cmd/upkeep/local", "TestInterruptedRefounding"}},
	}, {
		what:    "local cluster: every member is forced",
		file:    "cmd/upkeep/local/parse.go",
		old:     "\to.takeForce()\n",
		mutated: "",
		tests:   []suite{{"cmd/upkeep/local", "TestNextRun"}},
	}, {
		what:    "local cluster: check trusts the requests that it has seen",
		file:    "internal/harness/history/test.go",
		old:     "t.Compare(ctx, \"a request or an expiry\")",
		mutated: "",
		tests:   []suite{{"internal/harness/engine", "TestCheckReadsTheStore"}},
	}, {
		what:    "local cluster: check accepts a fault that never struck",
		file:    "internal/harness/faults/inject.go",
		old:     "if !r.used {",
		mutated: "if false {",
		tests:   []suite{{"internal/harness/engine", "TestUnusedFault"}},
	}}
}
