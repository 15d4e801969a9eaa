// Package wal implements the write-ahead log of a member. It stores raft's
// durable state in etcd's file format, so that either program can start from
// the other's log.
//
// # A worked example
//
// A new one-member cluster handles its first write, and then loses power:
//
//	wal.Bootstrap(disk, dir, metadata, wal.BootstrapState{Members: members})
//	log, recovered, _ := wal.Open(disk, dir)
//	log.Append(nil, entries, nil)   // buffered
//	log.Append(hardState, nil, nil) // buffered
//	log.Sync()                      // one write, one fdatasync
//
// The directory now holds one segment, named by its sequence number and the
// index of the first entry it can hold, and the next segment being prepared:
//
//	0000000000000000-0000000000000000.wal
//	0.tmp
//
// The segment was allocated in advance with 64,000,000 bytes, or fewer on a
// small disk. It contains
//
//	crc 0 | metadata | snapshot 0 | entry 1 | state | crc | entry 2 | state | 0 0 0 ...
//
// The checksum of each record is a CRC-32C over the data of that record and of
// all records before it, so a lost or replaced record invalidates every later
// one. A crc record restates the running checksum. At the start of a segment, it
// links the segment to the previous one. Upkeep also writes one, called a mark,
// before the first record after each sync. etcd ignores marks. A mark also
// contains its own offset and a random number that the log keeps for life,
// because the value of a client may itself contain a piece of a log.
//
// Marks let recovery tell an interrupted write from damage. Suppose that power
// fails while "crc | entry 2 | state" is being written, and only the second of
// its two sectors reaches the disk. Open finds zeroes in place of a record, and
// data after them. Nothing proves that a sync ever returned, so none of this data
// was acknowledged. It is a torn tail: Open saves a copy of the segment with the
// suffix .broken, truncates the segment and reports that in Recovered.Repaired.
//
// If there is a mark after the zeroes, everything before the mark was synced
// once, and a part of it has been lost since. That is corruption: Open returns a
// *CorruptError with the file, the offset and what to do.
//
// A state transfer is one write, from its snapshot record to its hard state. If
// the hard state is lost, the whole transfer is a torn tail; see collect.go.
//
// The checksum omits the type and the length of a record; header.go checks them.
//
// The records after the last mark may be readable without being on the disk, if
// their sync has failed. Open writes them again before it syncs; see rewrite.go.
package wal
