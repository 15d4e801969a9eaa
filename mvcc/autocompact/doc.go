// Package autocompact chooses the revision of an automatic compaction, for --auto-compaction-retention.
//
// With a retention of 1 h, the leader records the current revision every 6 min, as a replicated sample:
//
//	12:00 revision 100    12:06 revision 180    …    13:00 revision 950
//
// At 13:00, it proposes a compaction at revision 100, the newest sample that is at least 1 h old. So between 60 and 66
// minutes of history are kept. A new leader or a restarted member continues with the same samples.
//
// History without a sample counts as new. This is all of it when a retention is first set, and a part of it when the
// retention is shortened to less than 30 minutes: the old samples are then more than two of the new intervals apart,
// which Expired takes for an outage.
//
// A retention in revisions needs samples only in the minute after an election; see retention.Compactor.
//
// # Order of reading
//
//	server/maintenance/retention/compactor.go   when the leader proposes a compaction, in Compactor.keepWindow
//	ages.go                                     which sample is old enough, in Record.Dated and Expired
//	mvcc/compact.go                             how each member deletes the revisions, and resumes this after a crash
//
// # Other compactions that the server proposes
//
//	near the quota, also inside the window    server/maintenance/nospace/room_history.go
//	in a maintenance task                     compactAndWait in server/maintenance/executor/workers.go
//	with --like=etcd, on etcd's schedule      server/api/likeetcd/compactor.go
package autocompact
