package wal

import (
	"sync/atomic"
	"time"
)

// busyTimer measures the operation of the disk for which the log is waiting. It uses the monotonic clock, so it does
// not matter if the time of day is changed. Operations must not be nested.
type busyTimer struct {
	origin time.Time // before the start of each operation
	// began is the time from origin to the start of the current operation, or 0 if there is none.
	began atomic.Int64
}

func (t *busyTimer) begin() { t.began.Store(max(1, int64(time.Since(t.origin)))) }
func (t *busyTimer) end()   { t.began.Store(0) }

// Busy returns how long the current write, sync or change of segments has been in progress, or 0 if there is none. The
// time includes waiting for space on a full disk. Any goroutine may call it.
func (w *WAL) Busy() time.Duration {
	now := time.Since(w.busy.origin) // first, so that a delay of the caller is not added to an operation that has ended
	began := time.Duration(w.busy.began.Load())
	if began == 0 {
		return 0
	}
	return max(0, now-began)
}
