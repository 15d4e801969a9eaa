package main

// labMutations break the check of answers and commands in the labs.
func labMutations() []mutation {
	return []mutation{{
		what:    "labs: every number is accepted as the right answer",
		file:    "cmd/upkeep/learn/lab/types.go",
		old:     "return okX && okY && x == y",
		mutated: "return okX && okY || x == y",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestTypes"}},
	}, {
		what:    "labs: a verdict ignores the learner's commands unless they change keys",
		file:    "cmd/upkeep/learn/lab/typed.go",
		old:     "return a.others || len(a.extra) > 0",
		mutated: "return len(a.extra) > 0",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestOwnCommands"}},
	}, {
		what:    "labs: the learner's experiments change the right answer",
		file:    "cmd/upkeep/learn/lab/answer.go",
		old:     `case q.Answer != "":`,
		mutated: "case false:",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestOneAnswer"}},
	}, {
		what:    "labs: the last goal alone ends a mission",
		file:    "cmd/upkeep/learn/lab/mission.go",
		old:     "all = all && state.Reached;",
		mutated: "all = state.Reached;",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestGoals"}},
	}, {
		what:    "labs: the result of a command is not checked",
		file:    "cmd/upkeep/learn/lab/session.go",
		old:     "if (err != nil) != a.Fails {",
		mutated: "if err != nil && line == \"\" {",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestUnexpected"}},
	}, {
		what:    "labs: two views run the same command twice",
		file:    "cmd/upkeep/learn/lab/session.go",
		old:     "turn: make(chan struct{}, 1)}",
		mutated: "turn: make(chan struct{}, 2)}",
		tests:   []suite{{"cmd/upkeep/learn/lab", "TestTwoViews"}},
	}, {
		what:    "labs: a command that the learner has typed is run again",
		file:    "cmd/upkeep/learn/lab/session.go",
		old:     "if s.hasEffect(ctx, a, line) {",
		mutated: "if false {",
		tests:   []suite{{"cmd/internal/playground", "TestLabNoticesEffects"}},
	}}
}
