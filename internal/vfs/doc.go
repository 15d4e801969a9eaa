// Package vfs is the file system interface that Upkeep uses. OS is the real file system, with preallocation, fdatasync,
// directory syncs and flock. Tests replace it with those in tests/support/testfs, which fail and lose power.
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
// WriteDurably implements these steps. After a power failure before step 2, "d/state" is the old file. Between steps 2
// and 3, it is the old or the new one. Without step 1, the file may have the new name but corrupt content: a mix of
// new data and zeros.
package vfs
