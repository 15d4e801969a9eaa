package pace

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestWorked checks that the time for which a piece waits does not count as its work.
func TestWorked(t *testing.T) {
	job := New(true).Start(Sizes{First: 1, Most: 1})
	defer job.Close()
	const wait, work = 100 * time.Millisecond, 10 * time.Millisecond
	worked, err := job.Worked(func() error {
		time.Sleep(wait)
		for before := processorTime(); processorTime()-before < work; {
		}
		return nil
	})
	if err != nil || worked < work || worked > work+wait/2 {
		t.Errorf("Worked returned %v (%v) for a piece that computed for %v and waited for %v", worked, err, work, wait)
	}
}

// TestThreads checks the priority of the thread that a piece runs on, and that this thread ends with the job.
func TestThreads(t *testing.T) {
	g := New(true)
	job := g.Start(Sizes{First: 1, Most: 1})
	where := func() (policy uint32, thread int) {
		failed := errors.New("the piece's own error")
		if err := job.Do(func() error {
			attr, err := unix.SchedGetAttr(0, 0)
			if err != nil {
				t.Error(err)
				return failed
			}
			policy, thread = attr.Policy, unix.Gettid()
			return failed
		}); err != failed {
			t.Errorf("got %v, want the piece's own error", err)
		}
		return policy, thread
	}
	// lowered runs pieces until one runs at the lowest priority, and returns its thread. On a busy
	// machine this may take several attempts: if a piece has to wait for a processor, it gets
	// normal priority, or the next pieces run on normal threads. starved is the time at which a
	// piece last had to wait too long.
	lowered := func(starved time.Time) int {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; {
			g.mu.starved = starved
			policy, thread := where()
			if policy == policyIdle {
				return thread
			}
			if time.Now().After(deadline) {
				t.Fatalf("no piece ran at low priority; the last one had policy %d, want %d", policy, policyIdle)
			}
		}
	}
	thread := lowered(time.Time{})
	if again := lowered(time.Time{}); again != thread {
		t.Errorf("the second piece ran on thread %d, the first on %d", again, thread)
	}
	g.pieceStarved()
	if policy, _ := where(); policy == policyIdle {
		t.Error("a piece ran at low priority although the previous one was starved")
	}
	// A piece was last starved two minutes ago, so pieces must run at low priority again.
	lowered(time.Now().Add(-2 * noThreads))
	job.Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if _, err := os.Stat(fmt.Sprintf("/proc/self/task/%d", thread)); errors.Is(err, os.ErrNotExist) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the thread still exists a minute after its job was closed")
		}
	}
	job = New(false).Start(Sizes{First: 1, Most: 1})
	if policy, _ := where(); policy == policyIdle {
		t.Error("a piece ran at low priority although the governor does not allow it")
	}
	job.Close()
}

// TestStarved lets a piece wait for a processor that another thread occupies.
func TestStarved(t *testing.T) {
	th := startThread()
	if th == nil {
		t.Skip("this system has no threads of low priority")
	}
	defer th.close()
	var stop atomic.Bool
	burnt := make(chan struct{})
	defer func() { stop.Store(true); <-burnt }()
	begun := make(chan int)
	go burn(begun, &stop, burnt)
	processor := <-begun
	was, err := th.do(func() error {
		// Run on the occupied processor until the kernel has made this thread wait long enough.
		var one unix.CPUSet
		one.Set(processor)
		if err := unix.SchedSetaffinity(0, &one); err != nil {
			return err
		}
		for from, deadline := th.os.total(), time.Now().Add(time.Minute); th.os.total()-from <= starved; {
			if time.Now().After(deadline) {
				return errors.New("a thread of the lowest priority did not have to wait")
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if !was {
		t.Error("a piece that waited was not reported as starved")
	}
}

// TestRaised checks that a long piece gets normal priority, and that the next one starts at low priority again.
func TestRaised(t *testing.T) {
	th := startThread()
	if th == nil || !th.raisable {
		t.Skip("this process may not raise its threads")
	}
	defer th.close()
	for range 2 {
		_, err := th.do(func() error {
			for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
				now, err := unix.SchedGetAttr(0, 0)
				if err != nil {
					return err
				}
				if now.Policy != policyIdle {
					return nil
				}
			}
			return errors.New("the piece was never raised to normal priority")
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	// Each piece starts at low priority. But if it has to wait for a processor, it may get normal
	// priority before it can read its policy. Not every piece has to wait, so try several.
	for deadline, policy := time.Now().Add(time.Minute), uint32(policyNormal); policy != policyIdle; {
		_, err := th.do(func() error {
			now, err := unix.SchedGetAttr(0, 0)
			if err == nil {
				policy = now.Policy
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if time.Now().After(deadline) {
			t.Fatalf("new pieces start with policy %d, want %d", policy, policyIdle)
		}
	}
}

// TestPriorityBetweenPieces checks that no thread of low priority remains after a piece that requests may wait for. On a busy machine, such
// a thread would delay the end of the process.
func TestPriorityBetweenPieces(t *testing.T) {
	for _, raisable := range []bool{true, false} {
		l := New(true).Lowered()
		defer l.Close()
		if l.thread = startThread(); l.thread == nil {
			t.Skip("this system has no threads of low priority")
		}
		th := l.thread
		if th.raisable = th.raisable && raisable; !th.raisable {
			if err := th.os.lower(); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if err := l.DoAwaited(func() error { return nil }); err != nil {
				t.Fatal(err)
			}
			if !th.raisable {
				if l.thread != nil {
					t.Error("a thread that cannot be raised was kept")
				}
			} else if now, err := unix.SchedGetAttr(th.os.id, 0); err != nil || now.Policy != policyNormal {
				t.Errorf("after a piece, the thread has the attributes %+v (%v), want policy %d", now, err, policyNormal)
			}
		}
	}
}

// burn keeps a processor busy until the flag stop is set. It uses a thread of its own.
func burn(begun chan<- int, stop *atomic.Bool, burnt chan<- struct{}) {
	defer close(burnt)
	runtime.LockOSThread()
	var all, one unix.CPUSet
	processor := 0
	if err := unix.SchedGetaffinity(0, &all); err == nil {
		for !all.IsSet(processor) {
			processor++
		}
	}
	one.Set(processor)
	_ = unix.SchedSetaffinity(0, &one)
	begun <- processor
	for !stop.Load() {
	}
}

// On a busy machine, every piece of TestPriorityBetweenPieces may count as a long one. In virtual time, none does.
func TestPriorityAfterShortPiece(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		th := startThread()
		if th == nil {
			t.Skip("this system has no threads of low priority")
		}
		defer th.close()
		if !th.raisable {
			t.Skip("this user may not raise the priority of a thread")
		}
		if _, err := th.do(func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		if now, err := unix.SchedGetAttr(th.os.id, 0); err != nil || now.Policy != policyNormal {
			t.Errorf("the thread has the attributes %+v (%v), want policy %d", now, err, policyNormal)
		}
	})
}
