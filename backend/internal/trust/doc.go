// Package trust decides how far the data in a database file can be trusted. One State has all that is known about
// it. The backend reports what it sees, and chooses the time for checks.
//
// bbolt has no checksums for its data, and the format must stay etcd's. So they are kept outside of the file:
//
//	for                 while the member runs                 after a clean stop
//	each change         a table in mvcc/internal/checksums    in index.checkpoint
//	the small buckets   one sum, which each commit updates    in the seal, db.seal
//
// Checksums cannot show that a member has applied something wrongly. For that, server/cluster/integrity compares the
// members.
//
// # What is checked, and when
//
// "Pages" is the structure of bbolt's trees. "Small buckets" are all buckets except Key, and "changes" are the pairs in
// bucket Key. A file is large from boltfile.LargeBytes.
//
//		after                    pages          small buckets      changes                  Provenance   Unconfirmed
//		a clean stop             at the start   against the seal   against the seal         Sealed       as before
//		the same, a large file   later (1)      against the seal   against a checkpoint (2) Sealed       as before (3)
//		a crash                  at the start   accepted           against a checkpoint (2) Unsealed     yes
//		another program          at the start   accepted           accepted                 Foreign      yes
//		a received file          on arrival     accepted           accepted                 Sealed       yes
//
//	 1. Those of bucket Key are checked while the member serves requests; see PagesUnchecked.
//	 2. The store keeps a checksum of each change, and saves them in its checkpoint. It compares a change when it reads
//	    it, and all changes soon after the start. Changes that no checkpoint covers are accepted.
//	 3. Yes, if the store has accepted changes.
//
// Accepted data gets its checksums from the file, so only a comparison with other members can confirm it. Until then,
// members with such data, or with a copy that was not compared yet, cannot outvote a member whose checksums confirm
// its data: this counts as a tie.
//
// The store writes a checkpoint at each clean stop, and every minute while there are changes. With a large index, it
// waits longer, so that this takes one percent of the time, unless there are 100,000 changes or more. It keeps the
// previous checkpoint if the new one needs more than a quarter of the free disk space. If a compaction has passed the
// last checkpoint, a start after a crash finds wrong changes, but not lost ones.
//
// From then on, each commit updates the Sums, and the store supplies an Expectation for the changes. A Scrubber
// compares the file with both: on request, during each copy and each snapshot, and before a small file is sealed.
//
// Without checksums, pages are still checked, and damage is still noted. But it stops no copy, and no seal records it.
//
// # Findings
//
// Any read may find damage. The State remembers the gravest of three findings:
//
//	finding                                          damage.UpTo   ends with another file, or
//	the disk has failed to read a page               suspicion     when a whole check finds no damage
//	a change is wrong or missing                     a revision    when a whole check finds no damage
//	a small bucket is wrong, or Condemn was called   everything    never
//
// Meanwhile the file is not copied. The owner of the backend decides on everything else.
//
// # Limits
//
// These cases can let corrupt data pass, or lose a write:
//
//   - Accepted data is trusted until the members are compared, and for good if the cluster has only one member.
//   - On a nearly full disk, the store may skip a checkpoint, and logs a warning. A crash then leaves more to accept.
//   - A copy of a large file can include corruption that occurs while the copy is made. In a copy from etcd, only the
//     pages are checked.
//   - Zeros in the last write of the WAL look like a write that a crash has interrupted, so the start drops that write.
//   - With --like=etcd, a member has no checksums, and trusts its database as etcd does.
//
// The process can crash if, while it runs, a page comes to point to itself or to a page above it, or claims a huge
// length, or if the disk fails to read a large value or the first two pages. The next start then checks all pages.
// docs/recovery.md warns operators of the accepted data.
package trust
