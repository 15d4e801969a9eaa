package virtualtime

import "time"

// Real returns the monotonic clock of the host, even in a bubble. Only differences between two
// values are meaningful.
func Real() time.Duration { return time.Duration(nanotime()) }

//go:wasmimport gojs runtime.nanotime1
func nanotime() int64
