package pace

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// slice is the time, in nanoseconds, that the thread may compute before the kernel considers other
// threads again. It is the minimum that Linux accepts. It limits the time that other threads have
// to wait for this one.
const slice = 100_000

// The scheduling policies SCHED_OTHER and SCHED_IDLE; see sched(7).
const policyNormal, policyIdle = 0, 5

// processorTime returns the processor time that the calling thread has used.
func processorTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		return 0 // cannot happen, because every Linux supports this clock
	}
	return time.Duration(now.Nano())
}

// osThread controls the priority of a thread and measures how long it has waited for a processor.
type osThread struct {
	id     int
	nice   int32
	waited *os.File
}

func onMainThread() bool { return unix.Gettid() == os.Getpid() }

// open lets t control the calling thread. Any thread may call the other methods.
func (t *osThread) open() (err error) {
	t.id = unix.Gettid()
	if t.waited, err = os.Open(fmt.Sprintf("/proc/self/task/%d/schedstat", t.id)); err != nil {
		return err
	}
	if now, err := unix.SchedGetAttr(0, 0); err == nil {
		t.nice = now.Nice
	}
	// This call sets the slice of the thread. Kernels before 6.12 ignore the slice, and use the same one
	// for all threads.
	_ = t.set(policyNormal)
	return nil
}

// lower gives the thread the lowest priority.
func (t *osThread) lower() error { return t.set(policyIdle) }

// raise gives the thread normal priority again. This requires a permission (RLIMIT_NICE).
func (t *osThread) raise() error { return t.set(policyNormal) }

func (t *osThread) set(policy uint32) error {
	return unix.SchedSetAttr(t.id, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: policy, Nice: t.nice, Runtime: slice}, 0)
}

// total returns the time that the thread has waited for a processor since it was created.
func (t *osThread) total() time.Duration {
	var text [64]byte
	n, _ := t.waited.ReadAt(text[:], 0) // the error is always EOF
	fields := bytes.Fields(text[:n])    // nanoseconds running, nanoseconds waiting, number of slices
	if len(fields) < 2 {
		return 0
	}
	nanoseconds, err := strconv.ParseInt(string(fields[1]), 10, 64)
	if err != nil {
		return 0
	}
	return time.Duration(nanoseconds)
}

func (t *osThread) close() { _ = t.waited.Close() }
