package main

// largeMutations break the handling of stores that are larger than memory.
func largeMutations() []mutation {
	return []mutation{{
		what:    "memory: a compaction unpacks the whole index",
		excuse:  onlyCosts,
		file:    "mvcc/index/compact.go",
		old:     "p.first >= key && t.compactPacked(",
		mutated: "p.first < key && t.compactPacked(",
		tests:   []suite{{"mvcc/index", "TestMemoryFollowsUse"}},
	}, {
		what:    "memory: a checkpoint does not wait for changes that were packed earlier",
		file:    "mvcc/index/leaf.go",
		old:     "	p.newest = newest\n",
		mutated: "",
		tests:   []suite{{"mvcc/index", "TestMemoryFollowsUse"}},
	}, {
		what:    "memory: a compaction uses a word of memory for each revision that it keeps",
		excuse:  onlyCosts,
		file:    "mvcc/index/set.go",
		old:     "fewest = 1 << blockBits / 16",
		mutated: "fewest = 1 << blockBits",
		tests:   []suite{{"mvcc/index", "TestSetIsSmall"}},
	}, {
		what:    "memory: a defragmentation records every page that a compaction deletes",
		excuse:  onlyCosts,
		file:    "backend/journal.go",
		old:     "return len(j.mu.touched) + j.mu.backlog",
		mutated: "return len(j.mu.touched)",
		tests:   []suite{{"backend", "TestAwaitCopies"}},
	}, {
		what:    "maintenance: a defragmentation starts during a long compaction",
		file:    "server/maintenance/defrag.go",
		old:     ">= longDeletion {",
		mutated: ">= 1000*time.Hour {",
		tests:   []suite{{"server/maintenance", "TestPlans"}},
	}, {
		what:    "disk: a database outgrows its memory map before the disk is full",
		excuse:  needsOthers,
		file:    "backend/file_unix.go",
		old:     "err == nil && whole > usual {",
		mutated: "err == nil && whole > usual && false {",
		tests:   []suite{{"backend", "TestFileFitsItsMemoryMap"}},
	}, {
		what:    "disk: a resumed transfer reads the image from the start",
		excuse:  onlyCosts,
		file:    "raftnode/transport/snapshot_send.go",
		old:     "s.Image.(raftnode.PartialImage); ok {",
		mutated: "s.Image.(raftnode.PartialImage); ok && from == 0 {",
		tests:   []suite{{"raftnode/transport", "TestSnapshotReadsOnlyTheRest"}},
	}, {
		what:    "disk: a scan of a mapped file reads pages one by one",
		excuse:  onlyCosts,
		file:    "backend/warmer.go",
		old:     "if first-w.last <= nearPages {",
		mutated: "if first == w.last {",
		tests:   []suite{{"backend", "TestWarmer"}},
	}, {
		what:    "disk: a scan reads pages that are already in memory",
		excuse:  onlyCosts,
		file:    "backend/warmer.go",
		old:     "inMemory(w.base+uintptr(at), uintptr(size))",
		mutated: "uintptr(at) > 1<<40",
		tests:   []suite{{"backend", "TestScanInMemory"}},
	}, {
		what:    "disk: a slow snapshot is copied although nothing changes",
		excuse:  onlyCosts,
		file:    "backend/snapshot.go",
		old:     "held >= size/heldShare {",
		mutated: "held >= 0 {",
		tests:   []suite{{"backend", "TestSlowSnapshot"}},
	}, {
		what:    "memory: a restore builds the free list from a map of all pages",
		excuse:  onlyCosts,
		file:    "backend/open.go",
		old:     "func(f *os.File) error { return boltfile.ListFree(f, walked, true) }",
		mutated: "boltfile.ForgetFreeList",
		tests:   []suite{{"backend/internal/boltfile", "TestOpenCopyTakesLittleMemory"}},
	}}
}
