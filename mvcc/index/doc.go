// Package index maps each key to the revisions in which it changed. The index is a B-tree in memory. The values are
// in the database, stored by revision, and the index tells which revision to read.
//
// A key's history is a list of changes in the order of their revisions. A put of a key that does not exist starts a new
// generation, whose versions count from 1 again. It ends with a tombstone, the record of a deletion. After
//
//	put a      // revision 2
//	put a      // revision 5
//	delete a   // revision 7
//	put a      // revision 9
//
// the entry of a is as follows, where 5/0 is the first change in the transaction with revision 5:
//
//	older:  2/0  5/0  7/0(deletion)
//	newest: 9/0  created 9, version 1
//
// A read at revision 8 looks for the newest change at or below 8. That is the deletion, so the key does not exist. A
// read at revision 6 finds 5/0. A compaction at revision 7 leaves
//
//	older:  7/0(deletion)
//	newest: 9/0  created 9, version 1
//
// because a compaction keeps the deletions of its own revision (Index.Compact has the complete rules). A compaction
// at revision 8 leaves only 9/0.
//
// In a real store, most keys have only one change or a few. So the entry itself has the newest change, and the
// older ones, 16 bytes each, are behind one pointer. A key that was put once takes one object of 48 bytes, its
// name, and a slot in a leaf of the tree.
//
// The tree holds leaves of up to 128 keys, and not single keys. Each leaf caches its number of keys, for counts.
//
// # Sizes
//
// Each change also has its size in the database. A ledger adds these sizes up with every write (ledger.go). So the
// index knows exactly how much of the database is data, how much is history, and what any compaction would free.
//
// # Checkpoints
//
// The index can be written to a file and loaded from it (checkpoint.go). The file contains the leaves of the
// tree in a packed form, which takes 10 to 20 bytes for a key and 6 for an older change. A leaf in memory has
// the same form until a request needs one of its keys. Walks over all keys read packed leaves directly,
// compactions leave them packed, and Pack packs the leaves that no request has used for a while. So the memory
// of the index depends on the keys that are in use.
//
// # Concurrency
//
// One goroutine may write (Put, Delete), one may compact, and any number may read. A method that walks the tree holds
// the lock for a bounded number of keys at a time, so the index may change between two holds. For a consistent result,
// read at a revision that is complete and not yet compacted.
package index
