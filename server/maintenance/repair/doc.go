// Package repair deals with the damaged database of a running member. The [Healer] decides what the member does, and
// the [Rebuilder] replaces the database with a copy from another member. For a member that cannot start,
// server/cluster/boot does the same.
//
// # What the member does
//
// The backend knows whether the database is damaged: any read may find damage, and so may a comparison of the members.
//
//	another member may serve       withdraw: refuse clients, and hand over leadership, but keep voting
//	there is no other member       start again, if the log is complete and can rebuild the database
//	otherwise                      serve what is intact; requests that meet the damage fail
//
// If the flags allow it, the member also rebuilds its database from a sound one, as a maintenance task. It never raises
// CORRUPT, because damage that is known reaches no client, and the alarm would stop the other members.
//
// A member that a majority has outvoted, and that does not rebuild itself, gets the CORRUPT alarm instead. It withdraws
// until it is rebuilt, or a comparison confirms its data. The end of the alarm only gives the others their writes back.
// Its database does not count as damaged, because the majority may be wrong: the member can still start, be compared,
// and be the source of a rebuild. An alarm that a client raises has no such effect on a member whose data is confirmed.
//
// A member that cannot apply an entry or commit has to stop instead; see lifetime.Watchdog.
//
// A member that has withdrawn fails /health and /readyz, sends no snapshots, takes no backups, and takes no part in
// comparisons. It still answers calls for its status and for maintenance. If it serves what is intact instead, a write
// takes effect even if its response meets the damage, and for watchers a damaged revision counts as compacted.
//
// Damage outlasts restarts and offline defragmentations. The member checks its file again every minute, or less often
// if that would take more than a tenth of its time, and serves again if the cause is gone. Package
// backend/internal/trust says which findings can end in this way, and what is checked when.
//
// # A rebuild
//
// In this example, the history of m2 differs from that of m0 and m1, and a CORRUPT alarm is raised for m2. On m2,
// Rebuild then executes these phases:
//
//	compare   The HashKVs show that m0 and m1 are equal. m0 is the leader, so m1 is the source.
//	          If m2 were the leader, it would transfer leadership now.
//	fetch     m1 sends its database, with the log applied up to index 5000.
//	          From now on, m2 keeps all entries of its own log.
//	swap      The received file replaces the old one, and m2 applies the entries after 5000 again.
//	verify    The HashKVs are compared again. With Options.Disarm, m2 lowers the alarm.
//
// Unless m2 has withdrawn, it continues to serve requests. They block only during the swap.
// If m2 has watchers, it then compares the old history with the new one, and cancels the watchers of the keys that
// differ.
package repair
