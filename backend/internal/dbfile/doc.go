// Package dbfile handles a bbolt file with etcd's buckets. It knows nothing of a running member.
//
//	open.go, close.go   open a file with a memory map that never has to grow, and close it without a long pause
//	lock.go             keep other processes out, and name the one that is in the way
//	temp.go             temporary files next to the database
//	Catch.go            turn bbolt's panics on damaged pages into errors
//	op.go               write
//	cursor.go           read, in one transaction or across many
//	file.go             File, for offline tools; they also use check.go, edit.go, hash.go and write_file.go
//
// # Reading ahead
//
// The file may be larger than memory. The memory map would load one page per page fault, and Go cannot run another
// goroutine on that processor meanwhile. So pages are first read through the file descriptor:
//
//	for           by                    which loads
//	one key       ColdReads             the path from the root to its leaf
//	any scan      warmer                the next pages of the file, while the scan passes them in order
//	a long scan   boltfile.Prefetcher   the next leaves of the tree, wherever they are in a large file
package dbfile
