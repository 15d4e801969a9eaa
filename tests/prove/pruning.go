package main

// pruningMutations break the rules by which backups can be verified and listed while they are removed.
func pruningMutations() []mutation {
	orders := []suite{{"snapshot/backup", "TestRemovalDuringVerification"}}
	return []mutation{{
		what:    "pruning: a verification keeps the manifest that it has written after the removal",
		file:    "snapshot/backup/record.go",
		old:     "m.Object.Name); errors.Is(dataErr, ErrNotExist) {",
		mutated: "m.Object.Name); false {",
		tests:   orders,
	}, {
		what:    "pruning: a removal leaves the manifest that a verification has written",
		file:    "snapshot/backup/repository.go",
		old:     "	return r.store.Delete(ctx, m.ID+manifestSuffix)\n",
		mutated: "	return nil\n",
		tests:   orders,
	}, {
		what:    "pruning: the manifest that a killed verification has written counts as a damaged backup",
		file:    "snapshot/backup/repository.go",
		old:     "hasIntent(byName, m.ID)",
		mutated: "false",
		tests:   []suite{{"snapshot/backup", "TestKilledVerification"}},
	}}
}
