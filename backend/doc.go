// Package backend stores the state of one member in a bbolt file. Writes go through a pipeline, so that
// no request ever blocks on bbolt. Package schema documents the buckets, keys and values in the file.
//
// # Order of reading
//
// Three files explain a defragmentation:
//
//	defrag.go   the four phases, in defrag.run
//	copy.go     copying a database that changes
//	swap.go     switching to the copy, so that a crash leaves one complete file
//
// # All files
//
// backend.go and config.go open and close the file. Each part then builds on the ones above it:
//
//	write             write.go              what the apply goroutine calls
//	                  batch.go              changes in memory
//	                  pipeline.go           the two batches
//	                  committer.go          the goroutine that decides when to commit
//	                  commit.go             one bbolt transaction; commit_failure.go if it fails
//	read              view.go               the file and the batches together
//	                  shared_tx.go          read transactions and their files; reaper.go closes them
//	compaction        compaction.go         deleting revisions in chunks
//	defragmentation   defrag.go             the phases; defrag_slot.go allows one defragmentation at a time
//	                  copy.go               the chunks; copy_file.go has the new file, and copy_load.go a shortcut
//	                  copy_journal.go       the keys that change meanwhile
//	                  copy_verify.go        comparing the copy with the original
//	                  swap.go               switching to another file; origin.go counts the switches
//	                  holes.go              making room for the copy on a full disk
//	quota             sizes.go              what the file takes; sample.go predicts what a copy would take
//	                  quota.go              making writes wait for pages that are about to become free
//	snapshot          snapshot.go           sending the file
//	                  snapshot_slow.go      moving a slow reader to a copy; hash.go has the same problem
//	                  snapshot_compact.go   sending a defragmented copy
//	                  replace.go            installing a file that was received
//
// The other files can be skipped, and so can the packages below this one. This is enough to know of them:
//
//   - Long work proceeds in chunks. A pace.Job gives the Size of the next chunk, and a Rest after it. If the work
//     falls behind the writes of clients, its pace.Debt delays them. Writes add to the debt, Pay subtracts from it,
//     Round forgives all but the recent writes, and Excuse suspends it.
//   - Package dbfile opens, locks and maps files. A dbfile.Cursor scans a bucket in chunks, each of which may use
//     another transaction: Resume continues after the last key, and InChunk holds until the budget or the bucket ends.
//     dbfile.Catch turns bbolt's panic on a damaged page into an error that matches ErrCorrupt.
//   - Package trust knows whether the data can be trusted (trust.go). A trust.Scrubber compares the file with
//     its checksums, chunk by chunk, so that no copy passes damage on. If a copy fails, Backend.blame finds out
//     whether the original is damaged.
//   - Package boltfile reads and writes pages in bbolt's format, without bbolt.
//
// Calls of Config.step only let tests interrupt the work. The small buckets are all buckets except Key. A pair is a
// key of bbolt with its value, and a pair in bucket Key is also called a revision or a change. The room is the space
// that writes can still fill below the quota (Backend.quotaHeadroom). A batch holds the writes of clients, and a chunk
// is one step of background work. Some exported names call a chunk a piece.
//
// # Writes
//
// A log entry is durable in the raft log before it is applied, so the file is only a checkpoint of the
// applied state. The apply goroutine passes the effects of one log entry at a time to the backend:
//
//	t := b.Begin()
//	t.Append(revision(7), kv)              // bucket "key"
//	t.Put(schema.Lease, leaseID, lease)    // a small bucket
//	t.Commit(41, 3)                        // seals the effects of entry 41, term 3
//
// Nothing has been written to the disk yet. The effects are in the open batch:
//
//   - Revision 7 is at the end of the batch's run, a list of revisions in memory. Every View taken
//     from now on finds it there.
//   - The lease is in a list of operations. No View shows it yet: the owners of small buckets keep
//     their state in memory and read the file only when they start.
//
// After 100 ms, or earlier if it has 10,000 operations or a few MiB, the batch is frozen. The
// committer writes it to the file, and the apply goroutine continues in a new batch:
//
//	    apply                committer
//	      |                      |
//	[ open batch ] --freeze--> [ frozen batch ] --one tx--> file
//	      ^                      ^                           ^
//	      +---------- a View reads all three ----------------+
//
// A batch is frozen only between two entries. The bbolt transaction writes everything up to entry
// 41 together with consistent_index = 41, so after a crash the replay of the log starts at exactly
// entry 42. When the transaction is durable, the committer opens a read transaction on the new
// state. One pointer swap then moves readers from the run to the file, and Durable returns 41.
//
// There are never more than two batches. While the committer is busy, the open batch grows until it
// is full, with 10,000 operations or 32 MiB. Only then does Begin block.
// Begin also waits for a moment if background work has fallen too far behind; see package pace.
//
// # Readers
//
// A View holds a reference to a sharedTx, the bbolt read transaction that all views
// between two commits share. It also records how many revisions the runs of the two batches contain
// at that moment, and ignores later ones. Taking a View costs a compare-and-swap and an allocation,
// and shares no lock with the committer. Closing the last View of an old transaction does not close
// the transaction itself, because that takes bbolt's locks; a separate goroutine, the reaper, does it.
//
// bbolt never changes a page in place, and cannot reuse an old page while a transaction may read it: the transaction
// pins its pages. So long work takes a new transaction for each chunk (Backend.pin), or the file would grow. Pages
// that only old transactions need are called held.
//
// # Compaction
//
// A compaction deletes old revisions through BackgroundPiece. The committer adds these deletions to its next
// transaction. They free pages for later writes, but do not make the file smaller.
//
// bbolt writes a leaf again if it loses a single key, so the cost of a chunk is the pages that it rewrites.
// compaction.go limits these.
//
// # Defragmentation
//
// First, Defrag copies the file in chunks, each in a short read transaction of its own. Meanwhile a
// journal records the keys that change in the part that is already copied. Almost all of the data
// is revisions, which the loader writes as finished pages (boltfile.Loader). Changed keys and new revisions
// are then copied through bbolt transactions, until the copy has almost caught up.
//
// Second, the copy is verified. Its pages are walked, and every key and value is compared with the
// original. This too happens in chunks, each in a new transaction, and the copy catches up with
// that transaction before the chunk is compared.
//
// Third, the copy catches up once more and is synced, while commits still continue.
//
// Fourth, the remaining changes are copied between two commits. Then the copy is synced and renamed over
// the original, the directory is synced, and the backend switches to the new file. Old views keep
// the old file until they are closed.
//
// This last phase blocks the committer, but its duration does not depend on the size of the file.
// Everything that takes longer for a larger file happens before it or after it:
//
//   - The copy is written back to the disk as it grows, so the last fsync has little to write.
//   - The memory map of the copy is larger than the disk, so the copy never needs a larger one. A
//     map takes address space, but no memory.
//   - The comparison has already read all pages through that map.
//   - No file is opened: the backend takes over the open copy.
//   - The old file is unmapped later, by the reaper. It is truncated in small steps before it is
//     closed, because freeing gigabytes at once would block the file system's journal, and with it
//     the syncs of the raft log.
//
// # Quota
//
// The backend refuses no write; package quota does, by the result of QuotaBytes. But while a compaction is about to
// free pages, AwaitRoom lets writes wait for them, instead of growing the file up to the quota.
//
// # Snapshots and hashes
//
// Backend.Snapshot commits the pending changes and pins the result. Stream sends the two meta pages of that state from
// memory, because later commits overwrite them, and all other pages from the file. A Scrubber follows the reader, and
// the last chunk is sent only if it has found no damage. A member that receives the file installs it with Replace.
//
// The reader gets its first byte at once, and needs no disk space, even if reading takes an hour. But the pages stay
// pinned until the snapshot is closed, so a slow reader would make the file grow forever. Once the held pages amount to
// a quarter of its size, or of the room, the snapshot is copied byte for byte to a private file, in which the reader
// continues. In the same situation, Hash starts again on a CompactSnapshot.
//
// A CompactSnapshot is copied and verified like the copy of a defragmentation. For a file of 1 GiB
// with 300 MiB in use, it sends 300 MiB instead of 1 GiB. But the first byte is sent only when the
// copy is complete, and the copy needs disk space, so this is not the default.
//
// Defragmentations, snapshots, hashes and the Census work in chunks whose size and frequency
// package pace controls. None of them holds a lock that a request needs.
//
// # Pages that bbolt does not write
//
// Every commit goes through bbolt. But package boltfile also writes pages in bbolt's format:
//
//   - The revisions of a new file. They arrive in order, so each page is written once. The file has only leaves that
//     bbolt does not split when they lose a key. Denser ones are possible, but the next compaction would make such a
//     file much larger.
//   - The free list and its meta page, before bbolt opens a file. bbolt would otherwise trust a damaged list, or read
//     the whole file again to build one.
//
// bbolt remains the reference. Before a copy replaces the database, bbolt reads every pair from it. The tests of
// boltfile write files of many shapes, run bbolt's own checker on them, and let bbolt delete keys anywhere. Those in
// tests/e2e/interop give our files to etcd and its tools.
//
// # A file that is larger than memory
//
// Only the index of package mvcc has to be in memory. Three mechanisms keep the disk from limiting the size of the
// file:
//
//   - A start after a clean stop does not read a file of [LargeBytes] or more. The stop stores the free pages and a
//     seal, and the revisions are checked in the background; see package trust.
//   - Long scans read the file in its own order, and not in that of the keys; see boltfile.Prefetcher.
//   - A read waits for the disk without occupying a processor; see dbfile.ColdReads.
//
// # Lock order
//
// A goroutine that holds a lock takes only those that are indented below it:
//
//	pipeline.mu
//	    journals.mu
//	        journal.mu
//	    reaper.mu
//	    the lock of the pace.Governor
//	Snapshot.once
//	    Snapshot.source
//	        Snapshot.check
//	        namelessFiles.mu
//	        reaper.mu
//	defragSlot.mu
//	jobs.mu
//	Packing.mu
//
// The locks of a Snapshot are held while it reads from the disk, and namelessFiles.mu while it asks for the sizes of
// files. Writes need pipeline.mu, so it is not held during a commit. Only swap calls bbolt with it, to read the
// statistics and the last revision of the new file.
package backend
