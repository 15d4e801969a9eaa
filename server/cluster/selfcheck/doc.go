// Package selfcheck determines whether this process may act as the member whose ID it has, and stops it if not.
//
// The data directory alone does not contain this information. The evidence comes from the other members:
//
//	lost_log.go    their state shows that this member's log has lost entries
//	refusal.go     they reject this member's streams, because it belongs to another cluster
//	removal.go     a majority of them says that this member was removed
//	lineage.go     they know which of several clusters with the same ID this one is
//	successor.go   one of them was forced to continue alone, so this member must not take writes (with advice.go)
//	restored.go    they show to which restore of a snapshot this member belongs
//	duplicate.go   another process answers at this member's addresses, so one of the two runs on a copy of the directory
//	release.go     they run a release that is too old to work beside this one
//
// For example, the directory of m2 is restored from last week's backup. When m2 starts, m1 opens a stream to it. The first message on this
// stream says that the log of m2 has reached index 5000. But the log of m2 ends at index 3000, so m2 stops before it votes or acknowledges
// anything.
//
// A member that has lost its log must not vote under its old ID, because it may have acknowledged writes that it no
// longer has. With --rebuild-from-peers, it is readmitted: package reconfig removes it, and adds it under a new ID.
// Package lineage has the rules for who belongs to a cluster.
package selfcheck
