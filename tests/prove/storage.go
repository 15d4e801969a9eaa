package main

// storageMutations break the checks and copies of databases, the handling of full disks, and backups in S3 buckets.
func storageMutations() []mutation {
	return []mutation{{
		what:    "backend: a child process keeps the lock of a file that was read",
		excuse:  needsOthers,
		file:    "backend/file.go",
		old:     "unlock(f.file)",
		mutated: "",
		tests:   []suite{{"backend", "TestChildKeepsNoLockOfFile"}},
	}, {
		what:    "database: a stored free list is trusted",
		file:    "backend/internal/boltfile/freelist.go",
		old:     "return renewMeta(f, func(m *boltMeta) { m.freeList = noFreeList })",
		mutated: "return nil",
		tests:   []suite{{"backend/internal/boltfile", "TestFreeListIsVerified"}},
	}, {
		what:    "database: the checker ignores the free list",
		file:    "backend/internal/boltfile/structure.go",
		old:     "if err == nil && len(w.problems) == 0 {",
		mutated: "if err == nil && len(w.problems) < 0 {",
		tests:   []suite{{"backend/internal/boltfile", "TestFreeListIsVerified|TestLongFreeList"}},
	}, {
		what:    "defragmentation: keys that are deleted between two pieces stay in the copy",
		file:    "backend/copy.go",
		old:     "	return moved, atEnd, vfs.StartWriteBack(c.file)",
		mutated: "	c.journal.reached(c.lastRevision, 0)\n	return moved, atEnd, vfs.StartWriteBack(c.file)",
		tests:   []suite{{"backend", "TestDeletionWhileLevelling"}},
	}, {
		what:    "disk: free space is computed from the wrong block size",
		file:    "backend/vfs/os_linux.go",
		old:     "unit := uint64(st.Frsize)",
		mutated: "unit := uint64(st.Bsize)",
		tests:   []suite{{"backend/vfs", "TestAvailableBytes"}},
	}, {
		what:    "disk: a defragmentation requires space for compacted pages",
		file:    "backend/copy.go",
		old:     "fill.Copy*float64(sizes.Live())",
		mutated: "fill.Copy*float64(sizes.InUse)",
		tests:   []suite{{"backend", "TestCopyNeedsRoomForLivePagesOnly"}},
	}, {
		what:    "disk: writes are accepted until it is full",
		file:    "quota/disk.go",
		old:     "return d.FreeBytes < d.NeededBytes",
		mutated: "return d.FreeBytes < 0",
		tests:   []suite{{"quota", "TestDatabaseDisk"}, {"tests/virtual/maintenance", "TestNearlyFullDisk"}},
	}, {
		what:    "disk: a defragmentation takes the last space",
		file:    "backend/copy.go",
		old:     "if err == nil && free < copyLeast {",
		mutated: "if err == nil && free < 0 {",
		tests:   []suite{{"backend", "TestCopyIsGivenUp"}},
	}, {
		what:    "disk: the error for a full disk has no figures",
		file:    "server/internal/contract/errors.go",
		old:     "if !errors.As(err, &measured) {",
		mutated: "if errors.As(err, &measured) || true {",
		tests:   []suite{{"server/internal/contract", "TestStatus"}},
	}, {
		what:    "directory sync fails: a new file keeps its name",
		file:    "backend/vfs/durable.go",
		old:     "if err == nil || replaces {",
		mutated: "if err == nil || replaces || true {",
		tests: []suite{
			{"backend/vfs", "TestFailedDirectorySync"}, {"raftnode/transport", "TestSnapshotThatFails"}, {"snapshot", "TestRestoreCannotSync"},
		},
	}, {
		what:    "directory sync fails: the replaced database is truncated",
		file:    "backend/replace.go",
		old:     "old.mayReturn = true",
		mutated: "old.mayReturn = false",
		tests:   []suite{{"backend", "TestReplacedFileMayReturn"}},
	}, {
		what:    "directory sync fails: a removed file is truncated",
		file:    "backend/vfs/remove.go",
		old:     "err := fsys.SyncDir(filepath.Dir(name))",
		mutated: "err := error(nil)",
		tests:   []suite{{"backend/vfs", "TestUnlinkWithoutSync"}},
	}, {
		what:    "directory sync fails: the next start relies on the names of the log's files",
		file:    "raftnode/wal/open.go",
		old:     "if err := e.fs.SyncDir(e.dir); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"raftnode/wal", "TestFailedDirectorySync"}},
	}, {
		what:    "backup: after an unknown outcome, the manifest stays without its data",
		file:    "snapshot/backup/run.go",
		old:     "o.Repository.Remove(ctx, m); removeErr != nil",
		mutated: "o.Repository.store.Delete(ctx, m.Object.Name); removeErr != nil",
		tests:   []suite{{"snapshot/backup", "TestManifestWithUnknownOutcome"}},
	}, {
		what:    "disk: only the first full disk is logged",
		file:    "server/internal/nospace/disk.go",
		old:     "			spared, needed = false, time.Time{}\n",
		mutated: "			needed = time.Time{}\n",
		tests:   []suite{{"tests/virtual/maintenance", "TestEveryFullDiskIsLogged"}},
	}, {
		what:    "disk: a commit is repeated although the disk is still full",
		excuse:  onlyCosts,
		file:    "backend/commit.go",
		old:     "if err := b.lastFailure.check(&b.cfg); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"backend", "TestCommitsOnAFullDisk"}},
	}, {
		what:    "disk: a member commits nothing for hours after its disk has hung",
		file:    "backend/failed_commit.go",
		old:     "min(failedCommitRest*time.Since(started), maxCommitRest)",
		mutated: "failedCommitRest * time.Since(started)",
		tests:   []suite{{"backend", "TestCommitAfterAFailure"}},
	}, {
		what:    "disk: the log allocates the last space at every sync",
		file:    "raftnode/wal/prepare.go",
		old:     "if p.options.freeBytes(p.dir) < bytes {",
		mutated: "if p.options.freeBytes(p.dir) < 0 {",
		tests:   []suite{{"raftnode/wal", "TestNoAttemptsOnAFullDisk"}},
	}, {
		what:    "memory: an unreadable limit of the cgroup counts as none",
		file:    "cmd/upkeep/memory/memory.go",
		old:     "limit = min(limit, a.known)",
		mutated: "limit = noLimit",
		tests:   []suite{{"cmd/upkeep/memory", "TestAvailable"}},
	}, {
		what:    "bucket: every error with status 400 ends an upload",
		file:    "snapshot/backup/s3/retry.go",
		old:     "slices.Contains(retryCodes, response.Code)",
		mutated: "slices.Contains(retryCodes[:0], response.Code)",
		tests:   []suite{{"snapshot/backup", "TestBucketAsksAgain"}},
	}, {
		what:    "bucket: an error that names the right region is final",
		file:    "snapshot/backup/s3/retry.go",
		old:     " || s.misdirected(&response)",
		mutated: "",
		tests:   []suite{{"snapshot/backup", "TestBucketRegionIsLearnt"}},
	}, {
		what:    "bucket: a download that breaks is not resumed",
		file:    "snapshot/backup/s3/download.go",
		old:     "	if err != nil && err != io.EOF {",
		mutated: "	if err != nil && err != io.EOF && d.size < 0 {",
		tests:   []suite{{"snapshot/backup", "TestInterruptedDownloadContinues"}},
	}, {
		what:    "bucket: a download continues with a different object",
		file:    "snapshot/backup/s3/download.go",
		old:     "		d.etag, d.size = info.ETag, info.Size",
		mutated: `		d.etag, d.size = "", info.Size`,
		tests:   []suite{{"snapshot/backup", "TestDownloadOfAnotherObject"}},
	}}
}
