// Package datadir recognizes the files of a data directory by their names, and protects the small ones with a checksum.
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
