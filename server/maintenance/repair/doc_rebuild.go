// This part of the package replaces the database of a running member with a copy from another member. For a member that cannot start, server/cluster/boot
// does the same.
//
// In this example, the history of m2 differs from that of m0 and m1, and a CORRUPT alarm is raised for m2. On m2, Rebuild then executes
// these phases:
//
//	compare   The HashKVs show that m0 and m1 are equal. m0 is the leader, so m1 is the source. If m2 were the leader, it would
//	          transfer leadership now.
//	fetch     m1 sends its database, with the log applied up to index 5000. From now on, m2 keeps all entries of its own log.
//	swap      The received file replaces the old one, and m2 applies the entries after 5000 again.
//	verify    The HashKVs are compared again. With Options.Disarm, m2 lowers the alarm.
//
// Unless m2 has withdrawn (see package repair), it continues to serve requests. They block only during the swap.
// If m2 has watchers, it then compares the old history with the new one, and cancels the watchers of the keys that
// differ.

package repair
