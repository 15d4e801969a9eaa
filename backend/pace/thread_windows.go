package pace

import (
	"time"

	"golang.org/x/sys/windows"
)

var started = time.Now()

// processorTime returns the elapsed time, including time spent waiting. Windows measures the
// processor time of threads in steps of 16 ms, but most pieces take less than that.
func processorTime() time.Duration { return time.Since(started) }

// onMainThread always returns false. The main thread needs no special treatment here: Go parks it
// forever when a goroutine that is locked to it ends.
func onMainThread() bool { return false }

// The priorities of SetThreadPriority. An idle thread gets only the time that others leave unused.
const priorityNormal, priorityIdle = 0, -15

var setThreadPriority = windows.NewLazySystemDLL("kernel32.dll").NewProc("SetThreadPriority")

// osThread is a thread whose priority can be changed by any other thread.
type osThread struct{ thread windows.Handle }

func (t *osThread) open() error {
	current, process := windows.CurrentThread(), windows.CurrentProcess()
	return windows.DuplicateHandle(process, current, process, &t.thread, 0, false, windows.DUPLICATE_SAME_ACCESS)
}

func (t *osThread) lower() error { return t.set(priorityIdle) }
func (t *osThread) raise() error { return t.set(priorityNormal) }

func (t *osThread) set(priority int) error {
	if ok, _, err := setThreadPriority.Call(uintptr(t.thread), uintptr(priority)); ok == 0 {
		return err
	}
	return nil
}

// total always returns 0, because Windows does not report how long a thread has waited for a processor.
func (*osThread) total() time.Duration { return 0 }

func (t *osThread) close() { _ = windows.CloseHandle(t.thread) }
