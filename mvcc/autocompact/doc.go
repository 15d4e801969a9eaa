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
// A retention in revisions needs samples only in the minute after an election; see Compactor.keepRevisions.
//
// # Order of reading
//
//	When is a compaction due?      Compactor.keepWindow in compactor.go
//	Which sample is old enough?    Record.Dated and Expired in ages.go
//
// A student of etcd can stop here. server/state/apply/timeline.go stores the samples,
// server/maintenance/executor/retention.go proposes the commands, and mvcc/compact.go deletes the revisions.
//
// # Other compactions that the server proposes
//
//	near the quota, also inside the window    server/maintenance/nospace/room_history.go
//	in a maintenance task                     compactAndWait in server/maintenance/executor/workers.go
//	with --like=etcd, on etcd's schedule      server/api/likeetcd/compactor.go
package autocompact
