package main

// powerMutations leave out syncs of database files. Only a power cut that takes unsynced pages can show this.
func powerMutations() []mutation {
	return []mutation{{
		what:    "power cut: the commits of the database are not synced",
		file:    "server/settings.go",
		old:     "c.UnsafeNoFsync || disk.NoSync,",
		mutated: "true,",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringCommit"}},
	}, {
		what:    "power cut: the last changes of a defragmented copy are not synced before the rename",
		file:    "backend/defrag.go",
		old:     "if err := d.newDB.Update(func(*bolt.Tx) error { return nil }); err != nil {",
		mutated: "if err := d.newDB.View(func(*bolt.Tx) error { return nil }); err != nil {",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringDefragmentation"}},
	}, {
		what:    "power cut: the file of a state transfer is not synced",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "if err := t.file.Sync(); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringStateTransfer"}},
	}}
}
