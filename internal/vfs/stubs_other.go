//go:build !linux

package vfs

import (
	"os"
	"time"
)

// AllocatesAhead returns false on this system.
func AllocatesAhead(*os.File) bool { return false }

// Appending returns f on this system.
func Appending(f Writer) Writer { return f }

// DataEnd has no result on this system.
func DataEnd(File) (end int64, ok bool) { return 0, false }

// OverwritingOf returns InPlace, because only the file systems of Linux are recognized.
func OverwritingOf(string) Overwriting { return InPlace }

// Unshare has no effect on this system.
func Unshare(*os.File, int64) error { return nil }

// Forget has no effect on this system.
func Forget([]byte, func(time.Duration)) {}

// isSoleUser returns false, because this system does not show whether the file is open elsewhere.
func isSoleUser(*os.File) bool { return false }
