package grpcserver

import "sync"

// maxIdleWorkers is the number of goroutines that may wait for a task. More than this run if there are more tasks.
const maxIdleWorkers = 1024

// task is a call to handle, or a connection to write to.
type task interface{ run() }

// workers runs tasks on goroutines that it keeps for later tasks. A new goroutine would have to grow its stack several times during a call.
// The worker that became idle last gets the next task, because its stack is most likely still in the processor's cache.
type workers struct {
	mu      sync.Mutex
	idle    []chan task
	stopped bool
}

// start runs t in the background. It never blocks.
func (w *workers) start(t task) {
	w.mu.Lock()
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		go w.work(t)
		return
	}
	tasks := w.idle[last]
	w.idle = w.idle[:last]
	w.mu.Unlock()
	tasks <- t
}

func (w *workers) work(t task) {
	tasks := make(chan task, 1)
	for t != nil {
		t.run()
		if !w.rest(tasks) {
			return
		}
		t = <-tasks
	}
}

// rest adds a worker to the idle ones. It returns false if the worker must end instead.
func (w *workers) rest(tasks chan task) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.idle) >= maxIdleWorkers {
		return false
	}
	w.idle = append(w.idle, tasks)
	return true
}

// stop ends the idle workers. The others end after their tasks.
func (w *workers) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, tasks := range w.idle {
		close(tasks)
	}
	w.idle, w.stopped = nil, true
}
