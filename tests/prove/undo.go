package main

// undoMutations let `upkeepctl undo` overwrite a later write.
func undoMutations() []mutation {
	const pkg = "cmd/upkeepctl/internal/undo"
	return []mutation{{
		what:    "undo: a key that was changed later is written",
		pkg:     pkg,
		old:     "case w.later[key] != 0:",
		mutated: "case false:",
		tests:   []suite{{pkg, "TestLaterWritesStay"}},
	}, {
		what:    "undo: the transaction compares no revision",
		pkg:     pkg,
		old:     `"=", current[key].GetModRevision())`,
		mutated: `">", -1)`,
		tests:   []suite{{pkg, "TestWritesThatRaceWithTheUndoStay"}},
	}}
}
