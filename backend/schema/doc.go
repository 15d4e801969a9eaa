// Package schema defines the layout of a member's database, the file member/snap/db: its buckets, their keys, and the
// encoding of keys and values.
//
// The database is a bbolt file. Ten of its buckets are those of etcd, and exist from the first start. The eleventh, upkeep, is
// our own. etcd ignores it, and it is created when it is first written. No bucket contains another. Keys are sorted by their
// bytes.
//
//	bucket           key                            value
//	───────────────  ─────────────────────────────  ──────────────────────────────────────────────────────────────
//	alarm            etcdserverpb.AlarmMember       empty
//	auth             authEnabled                    one byte, 1 or 0; absent until authentication is first enabled
//	                 authRevision                   uint64: number of changes of users and roles
//	authRoles        name of the role               authpb.Role
//	authUsers        name of the user               authpb.User
//	cluster          clusterVersion                 3.7.0
//	                 downgrade                      {"target-version":"3.6.0","enabled":true}; absent before the first downgrade
//	key              revision                       mvccpb.KeyValue; for a deletion, only its key is set;
//	                                                empty if added by snapshot restore --bump-revision
//	lease            uint64: ID of the lease        leasepb.Lease
//	members          ID of the member, hexadecimal  {"id":…,"peerURLs":["http://b:2380"],"name":"b",…}
//	                                                for members of Upkeep, also the end of the log: upkeepLogTerm, upkeepLogIndex
//	members_removed  ID of the member, hexadecimal  removed, or replaced if the cluster has removed it by itself
//	meta             confState                      configuration of raft: {"voters":[…],"learners":[…],"auto_leave":false}
//	               - consistent_index               uint64: index of the last applied log entry
//	                 finishedCompactRev             revision: compaction is complete up to this one
//	                 scheduledCompactRev            revision: compaction was requested up to this one
//	               - storageVersion                 3.7.0; absent in files of etcd 3.5
//	               - term                           uint64: term of the entry at consistent_index
//	upkeep         - auth/token/ + SHA-256          time, seal and user of a simple token; see server/state/auth
//	               - auth/uses                      when simple tokens were last used
//	               - damage/mark                    a random text; if db.seal has it, its damage is in this database
//	               - index/checkpoints              IDs, 16 bytes each, of the checkpoint files that match this database
//	               - log/plain                      {"time":…,"plain":true}: whether a client has requested a plain log
//	               - maintenance/event/ + uint64    schedulepb.Event; the number is its sequence number
//	               - maintenance/state              schedulepb.State, including the limits of prefixes and users
//	               - restore/barrier                uint64: index of the log entry of the last online restore or forcing
//	               - restore/provisional            JSON: snapshot.Provisional
//	               - timeline/ + uint64             uint64: the current revision at that time; the number is in Unix nanoseconds
//	               - times/ + uint64                the times of revisions from this one on; see mvcc/times/format.go
//	               - times/head                     the same for the newest revisions, and the last log entry
//
// A uint64 is encoded as 8 bytes, big endian, so that the order of the bytes is the order of the numbers. A plain log contains
// only entries that etcd understands.
//
// A minus sign marks the keys that Maintenance.Hash omits; see [NotCompared]. This hash can be used to compare members. HashKV
// covers only the bucket `key`, and the hash of `snapshot status` covers everything.
//
// # Revisions
//
// Almost the whole file is the bucket `key`. It contains the history, with one entry for each change. After
//
//	put a=1                    // revision 2
//	txn { put b=1; delete a }  // revision 3
//
// its keys are
//
//	main             _  sub              t
//	0000000000000002 5f 0000000000000000      put a
//	0000000000000003 5f 0000000000000000      put b
//	0000000000000003 5f 0000000000000001 74   delete a
//
// The database does not store which revisions belong to a client's key, nor which keys are attached to a lease. Both are derived
// from the values when a member starts. It reads the values that are newer than the checkpoint of the key index
// (mvcc/checkpoint.go), or all of them if there is no checkpoint.
//
// The example prints a complete database.
//
// # Where encodings are defined
//
// This package encodes names, numbers, IDs and revisions. Messages are encoded by their types in proto, and JSON by its types in
// server/state/membership and server/state/apply.
package schema
