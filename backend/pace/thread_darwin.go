package pace

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// processorTime returns the processor time that the calling thread has used.
func processorTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		return 0 // cannot happen, because every macOS supports this clock
	}
	return time.Duration(now.Nano())
}

// onMainThread always returns false. The main thread needs no special treatment here: Go parks it
// forever when a goroutine that is locked to it ends.
func onMainThread() bool { return false }

// osThread is a thread in the background state of setpriority(2). It gets only the time and the
// disk bandwidth that others leave unused. Only the thread itself could leave that state, so its
// priority is never raised.
type osThread struct{}

func (*osThread) open() error {
	const thisThread, background = 3, 0x1000 // PRIO_DARWIN_THREAD, PRIO_DARWIN_BG
	return unix.Setpriority(thisThread, 0, background)
}

func (*osThread) lower() error { return nil }
func (*osThread) raise() error { return errors.ErrUnsupported }

// total always returns 0, because macOS does not report how long a thread has waited for a processor.
func (*osThread) total() time.Duration { return 0 }

func (*osThread) close() {}
