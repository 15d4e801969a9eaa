package pace

import (
	"runtime"
	"time"
)

// Worked runs a chunk and returns the processor time that it used. In virtual time, the result is 0, so that the speed
// of the machine has no influence on a simulation.
func Worked(chunk func() error) (worked time.Duration, err error) {
	if now := time.Now(); now == now.Round(0) { // only the clock of a synctest bubble has no monotonic reading
		return 0, chunk()
	}
	runtime.LockOSThread() // because processorTime measures the thread
	defer runtime.UnlockOSThread()
	before := processorTime()
	err = chunk()
	return processorTime() - before, err
}
