package main

// processorMutations let a member use more processor time than it may or needs to.
func processorMutations() []mutation {
	return []mutation{{
		what:    "processors: GOMAXPROCS is raised by two",
		file:    "cmd/upkeep/main.go",
		old:     "	cfg.OwnProcess = true\n",
		mutated: "	cfg.OwnProcess = true\n	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2)\n",
		tests:   []suite{{"cmd/upkeep", "TestProcessors"}},
	}, {
		what:    "processors: background work delays requests on a machine with one processor",
		file:    "backend/pace/processors.go",
		old:     "		runtime.GOMAXPROCS(2)\n",
		mutated: "",
		tests:   []suite{{"backend/pace", "TestSecondProcessor"}},
	}, {
		what:    "processors: the Go runtime's timer thread wakes up too often",
		file:    "cmd/upkeep/main.go",
		old:     "memoryErr := p.prepare()",
		mutated: "memoryErr := error(nil)",
		tests:   []suite{{"cmd/upkeep", "TestTimersMayBeLate"}},
	}, {
		what:    "processors: password hashing ignores a new limit of the container",
		file:    "server/auth/hashing.go",
		old:     "for len(h.mu.waiting) > 0 && h.mu.busy < h.atOnce() {",
		mutated: "if len(h.mu.waiting) > 0 {",
		tests:   []suite{{"server/auth", "TestHashersFollowTheProcessors"}},
	}, {
		what:    "processors: large reads do not follow the limit of the cgroup",
		file:    "server/budget/budget.go",
		old:     "	b.processors = readers()\n",
		mutated: "",
		tests:   []suite{{"server/budget", "TestProcessorLimitChanges"}},
	}}
}
