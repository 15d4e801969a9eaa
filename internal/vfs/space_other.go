//go:build !linux

package vfs

import "github.com/upkeep-kv/upkeep/internal/reserve"

// FreeInodes returns reserve.Unknown. The usual file systems of these systems have no fixed number of files.
func FreeInodes(string) int64 { return reserve.Unknown }
