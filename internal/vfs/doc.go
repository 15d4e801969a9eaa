// Package vfs is the file system interface that Upkeep uses. It has three implementations:
//
//   - OS is the real file system, with preallocation, fdatasync, directory syncs and flock.
//   - Mem is a disk in memory that can lose power. It then keeps everything that was synced, and
//     loses changes of directories that were not followed by SyncDir. If data was written but not
//     synced, a seed decides for each sector whether it reached the disk.
//   - Faulty wraps one of the others and makes chosen operations fail. Examples are an I/O error in
//     the third fdatasync, a full disk, and a write that stops halfway. It can also report each
//     operation to an observer.
//
// # A worked example
//
// A program wants to replace the file "state" atomically. This takes three steps after the new
// content has been written. A program that omits one of them works until the power fails:
//
//	f, _ := disk.Create("d/state.tmp")
//	f.Write(data)
//	f.Datasync()                            // 1: make the content durable
//	f.Close()
//	disk.Rename("d/state.tmp", "d/state")   // 2: give it the final name
//	disk.SyncDir("d")                       // 3: make the name durable
//
// WriteDurably implements these steps. With Mem, a test can simulate a power failure after every
// operation and check the result:
//
//	after := disk.CrashClone(seed)
//	got, err := after.Open("d/state")
//
// Before step 2, "d/state" is the old file. Between steps 2 and 3, it is the old or the new file,
// depending on the seed: some of the latest directory changes have reached the disk, always in
// their order. Without step 1, the file may have the new name but damaged content: a mix of new
// data and zeros, in units of 512 bytes.
package vfs
