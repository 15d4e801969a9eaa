// Package snapshot saves snapshot files, describes and verifies them, and restores data directories from them.
//
// A snapshot file consists of a database and its SHA-256 hash, called the trailer. The size of a database is a multiple
// of 512 bytes, and a snapshot is 32 bytes longer. The size therefore shows whether a file has a trailer. A database
// that was copied from a data directory has none.
//
//	database, n*512 bytes | SHA-256, 32 bytes
//
// Suppose that /backup/monday.db was saved at revision 1200, from a cluster that was last compacted at revision 900. At
// revision 1100, somebody deleted the wrong prefix. The following creates a cluster of one member with the state just
// before that:
//
//	plan, err := snapshot.Plan(ctx, snapshot.RestoreOptions{
//		SnapshotPath: "/backup/monday.db", DataDir: "/var/lib/m1", Name: "m1",
//		InitialCluster: "m1=http://10.0.0.1:2380", InitialAdvertisePeerURLs: []string{"http://10.0.0.1:2380"},
//		ToRevision: 1099,
//	})
//	result, err := plan.Run(ctx)
//
// [Plan] checks all preconditions and changes nothing. For revision 850 it would return an error, because the snapshot
// has only revisions 900 to 1200. Run builds the member in /var/lib/m1/restore.part and, as its last step, renames it
// to /var/lib/m1/member. After a crash, the member is therefore either missing or complete, and a second run starts
// over. [Restore] does the work of both, and is faster, because it checks only the copy of the snapshot.
//
// A restore keeps the keys with their history, the leases, users, roles and alarms. It starts a new Raft log, and
// replaces the members; their IDs and that of the cluster follow from the peer URLs and the cluster token. Clients must
// authenticate again. The revision is that of the snapshot, unless an option raises or lowers it. RestorePlan.changeAll
// in restore_db.go changes the database. The first start then drops the policy's destination of backups and, if the
// copy has history, its retention, unless the cluster takes the place of the original; see Detach in
// server/maintenance/backups/restored.go.
//
// The file formats are those of etcd. This package can restore snapshots saved by etcdctl, and etcd and etcdutl can use
// the snapshots and data directories that it creates.
//
// # Order of reading
//
//	save.go          a snapshot gets its name only when it is verified and durable
//	restore.go       Plan checks the options, the directories and the snapshot
//	restore_run.go   Run builds the member aside, and publishes it with a rename
package snapshot
