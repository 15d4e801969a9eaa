// Package backups executes the backup tasks of a running member; package snapshot/backup stores and restores the backups. It reads the member
// while it serves requests. Package maintenance decides when to back up which member.
//
// As an example, the policy is a full backup every 24 h and an incremental one every 5 min, into s3://backups/prod. On the leader,
// maintenance.BackupPlanner reads the replicated outcomes of the last backups, and proposes these maintenance tasks:
//
//	12:00  full         of m2: the last full backup was taken 24h0m0s ago; m2 is a healthy follower that has caught up
//	12:05  incremental  of m2: the last backup was taken 5m0s ago; m2 is a healthy follower that has caught up
//
// On m2, the agent calls the [Worker] for each task. The Worker reads the member's state through a [Source], uploads the backup, restores
// it into a scratch directory and compares the hashes. Then it removes the backups that retention does not keep. If an incremental backup
// is due, but the history since the last backup has been compacted, it takes a full backup, and the outcome of the task says so.
package backups
