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
		what: "power cut: a defragmented copy is not synced before the rename",
		file: "backend/defrag.go",
		old: `	if !d.b.cfg.NoSync {
		if err := d.newDB.Sync(); err != nil {
			return err
		}
	}
	d.report("swap", d.copied, d.copied)
	return d.b.pipeline.exclusively(d.ctx, d.finish)`,
		mutated: `	return d.b.pipeline.exclusively(d.ctx, func() error {
		d.b.cfg.NoSync = true
		defer func() { d.b.cfg.NoSync, d.b.current.db.NoSync = false, false }()
		return d.finish()
	})`,
		tests: []suite{{"tests/cluster", "TestPowerCutDuringDefragmentation"}},
	}, {
		what:    "power cut: the file of a state transfer is not synced",
		file:    "raftnode/transport/snapshot_receive.go",
		old:     "if err := t.file.Sync(); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"tests/cluster", "TestPowerCutDuringStateTransfer"}},
	}}
}
