// Package inspect shows the internal state of a member: the space that keys take, the history of a key and the changes that a compaction
// would delete, the pages of the database file, the log entries, and the progress of raft, watchers and leases.
//
// After these requests
//
//	put a=1     // revision 2
//	put a=2     // revision 3
//	delete a    // revision 4
//	put a=3     // revision 5
//
// the call Key returns this history of the key a:
//
//	revision  version  value     deleted by a compaction at
//	       2        1  1         3
//	       3        2  2         4
//	       4           deletion  5
//	       5        1  3         never: it is the current value
//
// All calls are read-only, and limit their time, memory and output. Calls that read a lot run slowly enough not to delay the requests of
// clients. [Inspector] inspects a running member. [Files] and [Directory] return the same answers from the files of a
// stopped one.
package inspect
