// Package testfs has two implementations of vfs.FS for tests:
//
//   - Mem is a disk in memory that can lose power. It then keeps everything that was synced, and
//     loses changes of directories that were not followed by SyncDir. If data was written but not
//     synced, a seed decides for each sector whether it reached the disk.
//   - Faulty wraps one of the others and makes chosen operations fail. Examples are an I/O error in
//     the third fdatasync, a full disk, and a write that stops halfway. It can also report each
//     operation to an observer.
//
// With Mem, a test can simulate a power failure after every operation, and check the result:
//
//	after := disk.CrashClone(seed)
//	got, err := after.Open("d/state")
package testfs
