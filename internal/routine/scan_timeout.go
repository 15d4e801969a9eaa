package routine

import "time"

// timePerGiB allows for a disk that delivers only 10 MiB/s to background work.
const timePerGiB = 100 * time.Second

// ScanTimeout returns the timeout for work that reads a whole database of the given size. least is the timeout for a
// database of less than 1 GiB.
func ScanTimeout(least time.Duration, bytes int64) time.Duration {
	return least + time.Duration(bytes>>30)*timePerGiB
}
