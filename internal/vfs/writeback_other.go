//go:build (unix || js) && !linux && !darwin

package vfs

import "os"

// WriteBack writes the modified data of a file to the disk.
func WriteBack(f *os.File) error { return f.Sync() }

// StartWriteBack is WriteBack. Only Linux can return before the data is written.
func StartWriteBack(f *os.File) error { return WriteBack(f) }
