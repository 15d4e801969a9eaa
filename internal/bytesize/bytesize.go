// Package bytesize formats sizes for people. Scripts get exact numbers of bytes from JSON instead.
package bytesize

import "github.com/dustin/go-humanize"

// Text returns a rounded size, such as "4.5 MiB" or "45 MiB". A negative size, as a difference can be, is "0 B".
func Text(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
