// Package integrity compares the histories of the members of a cluster, and decides whose data to believe.
//
// Members that have applied the same log have the same history, and therefore the same HashKV at every revision. A difference means that
// data was corrupted, for example by a disk. In this example, the leader requests the hash up to revision 70 from all three members:
//
//	m0  revision 70  compacted at 20  hash 4f1c22d0
//	m1  revision 70  compacted at 20  hash 4f1c22d0
//	m2  revision 70  compacted at 20  hash 91ab0e37
//
// Only hashes with the same compacted revision can be compared. Two of the three hashes are equal, so m2 differs, and a CORRUPT alarm is
// raised for it. If m1 did not answer, neither m0 nor m2 would have a majority. This is a tie, and the alarm is then raised for member 0. A
// binary search between revisions 20 and 70 finds the first revision at which the two histories differ (see Search).
//
// If a compaction at the compared revision leaves no key, the hash of a member depends on whether it has applied this
// compaction, as in etcd. A member with another hash then counts as not compared, and gets no alarm.
//
// With --corrupt-check-time, too, the majority decides, and not the leader as in etcd. In that check, a member also
// differs if it has applied the same entries, but has another compacted revision. Package digest compares the rest of
// the state, which etcd's checks leave out.
//
// Hashing reads a consistent view of the database, a few pages at a time. It holds no lock that requests need.
//
// [ChooseWitnesses] selects the members to believe when the data of some is in doubt. The comparison asks it, and so do
// a repair and a start without a database.
package integrity
