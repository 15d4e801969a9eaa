package main

// checkpointMutations break the checkpoint of the key index. With a checkpoint, a member can start without reading the
// whole database.
func checkpointMutations() []mutation {
	return []mutation{{
		what:    "start: the checkpoint of another database is accepted",
		file:    "mvcc/checkpoint.go",
		old:     "if err == nil && !named {",
		mutated: "if err == nil && !named && state.Revision < 0 {",
		tests:   []suite{{"mvcc", "TestCheckpointOfAnotherState"}},
	}, {
		what:    "start: a checkpoint is used although later changes were compacted",
		file:    "mvcc/checkpoint.go",
		old:     "if compacted > state.Revision {",
		mutated: "if compacted > state.Revision+1<<40 {",
		tests:   []suite{{"mvcc", "TestChangesAfterACheckpoint"}},
	}, {
		what:    "start: a checkpoint contains changes that the database may lose",
		file:    "mvcc/checkpoint.go",
		old:     "	for {\n		if err := b.Flush(ctx); err != nil {",
		mutated: "	for newest < 0 {\n		if err := b.Flush(ctx); err != nil {",
		tests:   []suite{{"mvcc", "TestCheckpointIsDurable"}},
	}, {
		what:    "start: the checksums of a checkpoint are ignored",
		file:    "mvcc/index/checkpoint.go",
		old:     "if crc32.Checksum(chunk, castagnoli) != c.crc {",
		mutated: "if crc32.Checksum(chunk, castagnoli) != c.crc && c.bytes == 0 {",
		tests:   []suite{{"mvcc", "TestDamagedCheckpoint"}},
	}, {
		what:    "start: the free list contains pages in use",
		file:    "backend/internal/boltfile/walk.go",
		old:     "		if w.seen[id] {",
		mutated: "		if w.seen[id] && id%97 > 0 {",
		tests:   []suite{{"backend/internal/boltfile", "TestFreeListOfLargeFile"}},
	}}
}
