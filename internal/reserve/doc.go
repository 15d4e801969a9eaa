// Package reserve divides the free space of a disk. [Divide] is a pure function, and the only one that says how much
// of it a member keeps back, and how much each activity may take. quota.DiskSpace measures its input.
//
// # The rule
//
// A member accepts a write only if its disk then still holds all that the member owes. This is its *reserve*:
//
//	the writes in flight              8 MiB, and 16 MiB for each other member
//	the WAL up to its next release    4 MiB
//	one compaction                    4 MiB
//	a tombstone for every key         see [Tombstone]; as much for each other member on this machine
//
// So whatever was accepted can be deleted and compacted, although no alarm stops a deletion or the end of a lease. Free
// pages in the database file lower the reserve, which is how a compaction ends an alarm.
//
// # Two brakes
//
// Admission refuses writes once the free space is below the reserve (server/maintenance/nospace). It sees a write only
// after it was applied. So the bound of the WAL limits the writes between two measurements (raftnode/unrecorded.go).
// All members together get a quarter of the *spare* space, which is the free space beyond the reserve. The steps get
// smaller as the disk fills, and the last ones fit into the reserve.
//
// # An example
//
// One of three machines has 264 MiB free, and keys whose tombstones would take 24 MiB. Its reserve is 72 MiB, and
// 192 MiB are spare. A new segment of its WAL gets 4 MiB, and at most 16 MiB of entries wait for their commit.
//
// # Copies
//
// A copy of the database may borrow from the reserve, because it is abandoned when the space runs out; see
// [BesideCopy]. Otherwise, a disk that refuses writes would also refuse the defragmentation that frees it.
//
// The state that a member receives after an outage stays, and no reserve has counted it. The member may spend its own
// reserve on it, but not the part that its neighbors depend on; see [Shared].
package reserve
