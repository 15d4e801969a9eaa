// Package boot starts a member: it finds the member's identity in the data directory or by the flags, opens its log and its
// database, and returns them to the server.
//
// # After a crash
//
// A member has received the state at index 50000 from the leader, and has appended later entries to its log. Then the machine loses
// power, before the received database has replaced the old one:
//
//	member/wal/*.wal                      a record that the state at 50000 was received; entries 50001 to 50123
//	member/snap/db                        applied up to 41000
//	member/snap/000000000000c350.snap.db  the received state
//
// The server calls, in this order:
//
//	CheckFlags      There is a log, so the flags for founding or joining a cluster are ignored.
//	CheckDirectory  Locks the log, and reads the log and the database completely, without changing them. Both must have
//	                supported versions and the same history. The log lacks the entries 41001 to 50000, but the received
//	                state includes them.
//	Dir.Prepare     Creates missing directories. The server has already opened its ports, so nothing is written if one
//	                of them is in use.
//	Open            Opens the database and removes temporary files. Opens the log, and removes an incomplete last entry.
//	                Replaces the database with the received state.
//
// Open returns the ID of the member. Raft then applies the entries that start at index 50001. If the power fails again during any of these
// steps, the next start continues in the same way.
//
// # The first start
//
// If there is no log, Open founds a cluster or joins one. The founders are named by --initial-cluster, or found by
// server/cluster/discovery. Each founder writes the same first entries, which add all founders as members. A member
// that joins asks the members in --initial-cluster for the ID that belongs to its peer URLs, and begins with an empty
// log.
//
// # Directories of etcd 3.4
//
// The database of etcd 3.4 lacks the term of its last applied entry, and may lack members. CheckDirectory reads both from raft's snapshot
// file and the log, and Open adds them to the database; see etcd34.go. Open refuses to do so while another member still runs etcd 3.4.
//
// # A damaged database
//
// A start fails with a [DamagedError] if the database is damaged, but the log is not. CheckDirectory and Open detect damage to the
// structure of the file, and the server detects records that it cannot load. In both cases, the server repeats the start with
// Options.Damage:
//
//	start ── damaged ──► start with Options.Damage: renames the file, replays the log
//	                          │
//	                          └─ not the only member, or the log is incomplete ──► Rebuild ──► start
//
// A member replays its log only if the cluster has no other members. Otherwise it needs --rebuild-from-peers: [Rebuild] fetches the
// database of another member before this one takes part in raft.
//
// The file [Note] in the directory means that the member needs the state of another member, although its database may look intact. There
// are three reasons: the database was found to be damaged while it was in use, it lacks an online restore that the other members have
// applied, or the log was lost.
package boot
