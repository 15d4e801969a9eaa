// Package datadir recognizes the files of a data directory by their names, and protects the small ones with a checksum.
//
// # What Upkeep adds
//
// The data directory is etcd's: member/snap/db, member/snap/*.snap and member/wal/*.wal. A start leaves it unchanged if
// it cannot use it. Upkeep adds the bucket upkeep to the database, which the hashes that members compare do not include
// (see backend/schema), and these files in member/snap:
//
//	log.id            a random ID of the WAL, which is also in the first record of each segment. It shows
//	                  whether the WAL and the database belong together
//	founding.json     with --join: the ID of the disk, the name and the URLs of the member, and the machines that
//	                  bootstrapped its cluster, or the members at the time when it joined
//	users-file.mark   with --users-file: the last version of the file that this member has had
//	lineage.json      the lineage of the cluster, the last list in --join, whether the last start had
//	                  --force-new-cluster, and the clusters that precede or succeed this one by forcing
//	rebuild.json      a repair or a removal that the next start must know of
//	full-disk.mark    exists while the member's NOSPACE alarm is only for its disk
//	db.given-up       takes the place of db until a member with a full disk has copied another database
//	outvoted.mark     exists from the corruption check in which the member differs until its repair
//	index.checkpoint  the key index and the checksums of the changes, so that a start reads only later changes.
//	                  It can be deleted
//	db.seal           the checksums of the database at a clean stop, and its known corruption
//	*.restore.db      the files of an online restore in progress
//
// Beside the directory member, member.old-TIME has the data of a member that was removed before its machine joined
// again, and safety has the state before forcing or an online restore.
//
// # Segments of the log
//
// Code that moves or removes a log must use [ParseSegmentName], and not the ending .wal. --wal-dir may be a directory
// in which an operator keeps other files with this ending.
//
// # Temporary files
//
// A member writes a file under a temporary name, and renames it when it is complete. If the member is killed in
// between, the file stays until the next start removes it. Such a file may be empty or incomplete, and its name may end
// like that of a finished file, as in tmp-restore.db. It is not a sign of damage; see [IsTemporary].
//
// # A machine that has only waited
//
// A machine with --join creates the directory `member`, and stores the ID of its disk there, before it has any data. If
// its start fails or is stopped, the directory remains. A restore may take its place; see [IsUnstarted].
//
// # Small files
//
// A small file is a JSON object, or lines of text. It ends with the CRC-32C of all earlier bytes, at a place where
// Upkeep 0.7.0 ignores it: in the last field of the object, or in a line of its own.
//
//	{"cluster":7,"lineage":7,"checksum":"…"}
//
// A file without a checksum is from such a release, and is accepted if it has one of the two forms.
//
// A single flipped bit is corrected, because some of the content exists nowhere else. After any other damage, the owner
// of the file decides how to continue without it.
package datadir
