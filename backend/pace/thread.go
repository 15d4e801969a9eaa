package pace

import (
	"runtime"
	"time"
)

// thread runs pieces of background work where they affect requests least: on a thread of the
// operating system that gets only the time other threads leave unused, and that gives up its
// processor as soon as another thread needs it. Go's scheduler offers nothing similar. A goroutine
// that computes keeps its processor for 10 ms, and the kernel gives it the same priority as
// goroutines that serve requests.
//
// This has a price. While the kernel does not let the thread run, its goroutine still occupies one
// of Go's processors. It can also delay the garbage collector, which has to stop all goroutines for
// a moment. Such threads are therefore only for machines with time to spare. If a piece has to wait
// for a processor for more than 20 ms (starved), the machine has no time to spare.
//
// Between pieces, the thread has normal priority if the system allows this. A process ends only when
// all of its threads have ended, and the last one frees the memory and closes the files. With the
// lowest priority, this would take seconds on a busy machine. A killed member would keep its ports
// and its locks during that time.
type thread struct {
	pieces chan func()
	os     osThread
	// raisable is set if the thread can return to normal priority. Otherwise, it always has the lowest.
	raisable bool
}

// startThread returns nil if threads of low priority are not available.
func startThread() *thread {
	// The buffer lets do start its timer even if the thread has to wait for a processor.
	t, ready := &thread{pieces: make(chan func(), 1)}, make(chan error, 1)
	go t.run(ready)
	if <-ready != nil {
		return nil
	}
	if t.os.lower() != nil {
		t.close()
		return nil
	}
	t.raisable = t.os.raise() == nil
	return t
}

// run sends one value to ready: nil, or the reason why the thread cannot be used.
func (t *thread) run(ready chan<- error) {
	runtime.LockOSThread()
	if onMainThread() { // the main thread would continue to exist after its goroutine
		locked := make(chan struct{})
		go func() { runtime.LockOSThread(); close(locked); t.run(ready) }()
		<-locked
		runtime.UnlockOSThread()
		return
	}
	err := t.os.open()
	ready <- err
	if err != nil {
		return // this also ends the thread, so it does not matter if its priority was changed
	}
	defer t.os.close()
	for piece := range t.pieces {
		piece()
	}
	// The goroutine ends while it is locked to its thread, so the thread ends too. Otherwise,
	// another goroutine could continue on this thread at low priority.
}

// starved is the time waiting for a processor after which the machine is considered to have no time to spare.
const starved = 20 * time.Millisecond

// do runs a piece and reports whether it was starved. If the piece takes long, a request may be
// waiting for it. The thread then gets normal priority before the piece ends, if the system allows
// this.
func (t *thread) do(piece func() error) (wasStarved bool, err error) {
	done := make(chan struct{})
	t.change(t.os.lower)
	t.pieces <- func() {
		defer close(done)
		before := t.os.total()
		err = piece()
		wasStarved = t.os.total()-before > starved
	}
	timer := time.NewTimer(starved)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
	t.change(t.os.raise)
	<-done
	return wasStarved, err
}

// change lowers or raises the priority, unless the thread always has the lowest.
func (t *thread) change(priority func() error) {
	if t.raisable {
		_ = priority() // cannot fail, because the same call in startThread succeeded
	}
}

// close lets the thread end. It does not wait, because the thread may not get a processor for a long time.
func (t *thread) close() { close(t.pieces) }

// Lowered runs work on a thread of the lowest priority, if one is available. It belongs to one goroutine.
type Lowered struct {
	g *Governor
	// thread is created for the first piece that needs it.
	thread *thread
	// unraisable is set once a thread has turned out not to be raisable.
	unraisable bool
}

// Lowered returns a new Lowered. It uses no resources until it runs a piece. The caller must close it.
func (g *Governor) Lowered() *Lowered { return &Lowered{g: g} }

// Do runs a piece that no request waits for, on a thread of low priority if one is available. The
// piece should not hold a lock that a request may need, because the kernel may suspend the thread
// at any time.
func (l *Lowered) Do(piece func() error) error { return l.do(piece, false) }

// DoAwaited runs a piece that requests may have to wait for. It uses a thread of low priority only
// if the system allows raising the priority again. If the piece takes long, it continues with
// normal priority.
func (l *Lowered) DoAwaited(piece func() error) error { return l.do(piece, true) }

func (l *Lowered) do(piece func() error, awaited bool) error {
	if l.g == nil || !l.g.threadsAllowed() || awaited && l.unraisable {
		return piece()
	}
	if l.thread == nil {
		if l.thread = startThread(); l.thread == nil {
			l.g.pieceStarved() // do not try again for a minute
			return piece()
		}
	}
	if awaited && !l.thread.raisable {
		l.unraisable = true
		l.Close() // an unused thread would only delay the end of the process
		return piece()
	}
	l.g.needProcessor()
	defer l.g.releaseProcessor()
	starved, err := l.thread.do(piece)
	if starved {
		l.g.pieceStarved()
	}
	return err
}

// Close ends the thread.
func (l *Lowered) Close() {
	if l.thread != nil {
		l.thread.close()
		l.thread = nil
	}
}
