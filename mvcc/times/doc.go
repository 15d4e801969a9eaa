// Package times records when revisions were written, and finds the revision of a time.
//
// The leader stamps the first log entry of each second of its clock (raftnode/stamp.go). Apply passes each entry to a
// [Record], which groups the revisions into spans:
//
//	entry  stamp     revisions     span
//	   41  12:00:00  7             7..9 at 12:00:00
//	   42            8, 9
//	   43  12:00:05  10            10 at 12:00:05
//	   44            11            none: the entry has a new term, and its leader makes no stamps
//
// So all members have the same times, however late they apply an entry. The store was at revision 9 when 12:00:03
// began. When 12:00:07 began, it was at 10 or 11, and a [Table] says so instead of choosing one.
//
// # A time is right, or it is unknown
//
// A span names both of its ends, and a revision outside of all spans has no time. An entry without a stamp gets a time
// only from the entry directly before it, in the same term. So nothing wrong is recorded if a leader makes no stamps.
//
// If etcd or an earlier release has applied entries to a database, all of its times are discarded: that program may
// have restored it, and used revisions again. Such a member knows fewer times than the others, and so does a member
// that copies its database. This is harmless, because apply never reads the times.
//
// "Right" means by the clock of the leader. If that clock was set back, a time can have occurred twice, and a Table
// refuses it. Spans in the future come from a clock that was ahead, and count as unknown.
//
// # Old times become coarser
//
// The newest 16,000 seconds with writes have a span each. Older spans are merged in pairs, again and again, so that
// their length grows with their age. If every second has a write, a span is about a minute long after a day, and ten
// minutes after a week. A span takes about 4 bytes in the database, and a century needs fewer than 40,000.
//
// The times outlast compactions, because backups may still have the revisions. The retention does not use them: its
// own samples measure ages despite wrong clocks (package autocompact).
package times
