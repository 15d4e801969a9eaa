// Package restore takes a running cluster back to a snapshot, or to an older revision of its own history.
//
// In this example, a cluster of three members is at revision 1000, and a client calls m0 to restore a snapshot whose latest revision is
// 700. m0 checks the hash of the snapshot and that all members answer, and waits until the maintenance schedule permits the restore. It
// then executes these phases:
//
//	safety snapshot        saves the database at revision 1000 in safety/, inside the data directory
//	prepare                creates the new database for all members, and stages it as member/snap/<SHA-256>.restore.db
//	stage on m1, on m2     sends the file to the other members, which store it under the same name
//	commit                 proposes one command, with the SHA-256 of the file and the IDs of the members
//	compare                compares the HashKVs of all members
//
// When a member applies the command, it replaces its database with the staged file, and the cluster continues at the
// revision that revision.After has chosen. On m0, the replaced file becomes the safety snapshot; see package safety.
//
// A member that has missed the command gets a state transfer, because the others no longer have the staged file.
//
// Until the command is proposed, nothing has changed for clients. If the restore fails or is cancelled before that, the staged files are
// removed. After that, the restore cannot be cancelled. But if the leader closes the task as abandoned before the
// command is in the log, apply refuses the command.
package restore
