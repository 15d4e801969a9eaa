//go:build !linux

package vfs

// OverwritingOf returns InPlace, because only the file systems of Linux are recognized.
func OverwritingOf(string) Overwriting { return InPlace }
