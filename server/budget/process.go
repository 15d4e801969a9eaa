package budget

import (
	"math"
	"runtime/debug"
)

// OfProcess returns the size of the budget for this process: three fifths of Go's memory limit. A member has a second
// budget of a tenth of the limit, in which it receives large requests. The rest is for the key index, the log and
// garbage. Without a memory limit, the budget is practically unlimited.
func OfProcess() int64 {
	limit := debug.SetMemoryLimit(-1) // a negative argument only reads the limit
	if limit == math.MaxInt64 {
		return math.MaxInt64 / 2 // half, so that sums of sizes do not overflow
	}
	return limit / 5 * 3
}
