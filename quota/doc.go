// Package quota prevents the database from outgrowing its disk.
//
// It combines two mechanisms:
//
//   - Admission is local. Before a request enters the log, the member that received it compares its
//     cost with the space that is left below the limit, which --quota-backend-bytes or the policy sets.
//   - Refusal is replicated. A member that exceeds its quota proposes a NOSPACE alarm. From the log
//     index at which the alarm is applied, every member refuses requests that would grow the
//     database, until the alarm is disarmed by an operator or by automatic maintenance.
//
// The apply path therefore never depends on the size of a member's file. It reads only [Alarms],
// which is part of the replicated state. Files differ, so some members would otherwise apply an entry
// that others refuse.
//
// For example, a member with a quota of 16 MiB and a database of 15.9 MiB receives a put of 1 MiB:
//
//	limit := quota.Limit{MaxBytes: 16 << 20, Size: backend.QuotaBytes}
//	err := limit.Admit(request)      // quota.ErrNoSpace, since 15.9 MiB + Cost(request) ≥ 16 MiB
//	propose(AlarmRequest{ACTIVATE, memberID, NOSPACE})
//
// Once the alarm is applied, alarms.Check(request) refuses puts on every member. Ranges, deletions,
// compaction, defragmentation and lease revocation still work, because they are needed to free space.
//
// # Order of reading
//
//	limit.go                              Does the write fit?
//	server/maintenance/nospace/guard.go   Who raises the alarm?
//	alarms.go                             Who refuses afterwards, also after a restart?
//
// # What Upkeep adds
//
//	How much must stay free?    internal/reserve, from the measurements of disk_space.go
//	Is the disk nearly full?    server/maintenance/nospace/disk.go, which raises the same alarm
//	What would make room?       quota/room
//	Who acts before an alarm?   server/maintenance/nospace/wait.go and room.go, backend/quota.go
//	Who acts after it?          server/maintenance/recover.go
//	Who warns?                  quota/forecast
package quota
