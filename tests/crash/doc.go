// Package crash simulates power cuts after every single disk operation, with many possible outcomes for each, and
// checks that the remaining data can be recovered.
//
// # A worked example
//
// A Recorder is a testfs.Mem that keeps a copy of itself after every change:
//
//	disk := NewRecorder()
//	wal.Bootstrap(disk, "wal", metadata, wal.BootstrapState{})
//	log, _, _ := wal.Open(disk, "wal")
//	log.Append(nil, entries, nil)
//	log.Sync()
//	acknowledged := disk.Now()
//
// From these copies, Cuts can build every disk that a power cut may leave. Such a disk depends on the number of
// operations before the cut, and on a seed that selects which of the unsynced changes survive.
//
//	cuts := disk.Cuts()
//	for cuts.Next() {                    // after one more operation
//		for seed := range uint64(16) {
//			left := cuts.Disk(seed)
//			_, recovered, err := wal.Open(left, "wal")
//			// err must be nil; if cuts.At() >= acknowledged, recovered must hold the entries
//		}
//	}
//
// Seed 0 loses everything that was not synced. Seed 1 loses nothing. testfs.Mem.CrashClone describes what the other
// seeds do.
//
// The bbolt file of a member is not written through internal/vfs. kill_test.go tests it by killing real processes.
package crash
