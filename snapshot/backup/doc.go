// Package backup stores backups in a directory or an S3 bucket, without knowing the running member that server/backups reads. It can restore
// any moment that the backups cover, and removes the backups that the retention does not keep.
//
// A full backup is a snapshot file, like those of `snapshot save`. An incremental backup contains the history since the
// previous backup. Suppose that a repository has the following backups:
//
//	12:00  full         up to revision 1200
//	12:05  incremental  1201 to 1350
//	12:10  incremental  1351 to 1352
//
// At 12:07, in revision 1351, somebody deleted the wrong prefix. The following restores the state of 12:06:
//
//	store, err := s3.Open("s3://backups/prod?endpoint=https://s3.example.com&region=eu-1")
//	r := backup.NewRepository(store)
//	plan, err := r.PlanRestore(ctx, backup.Target{At: time.Date(2026, 11, 20, 12, 6, 0, 0, time.UTC)})
//	// plan.Revision 1350, plan.Chain [12:00 full, 12:05 incremental]
//	result, err := plan.Run(ctx, snapshot.RestoreOptions{DataDir: "/var/lib/m1", Name: "m1"})
//
// The result is the data directory of a cluster with one member, as of revision 1350. The manifests record about once
// per second which revision was current. At 12:06, this was still the last revision of the first incremental backup,
// so the second one is not needed. If the revision to restore is in the middle of a backup, the later entries of that
// backup are dropped.
//
// # What a restore contains
//
// Keys and their history are restored exactly. The entries of the bucket `key` are copied unchanged, so the HashKV at
// the restored revision equals that of the cluster. plan.Run compares the history with the hash that the member had
// when the backup was taken.
//
// Users, roles, leases and alarms have no history. They are restored as of the end of the backup that contains the
// revision. If a key was attached to a lease that had ended by then, the lease is taken from the latest earlier backup
// that has it. A lease that was granted and ended between two backups is lost. Its keys remain, and the result counts
// them.
//
// # Guarantees
//
// A backup is listed only after all of its data is durable and, if requested, verified; see manifest.go. Checksums
// detect later damage, and errors name the damaged object.
//
// An incremental backup is taken only if the member still has the entries at the end of the previous backup. Otherwise
// a full backup is taken instead, for example after the cluster was restored, or if the history was compacted in the
// meantime.
package backup
