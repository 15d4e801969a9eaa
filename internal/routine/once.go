package routine

// Once is like sync.Once, for a function that may wait for the disk or the network; see Mutex.
type Once struct {
	mu   Mutex
	done bool
}

// Do calls f if this is the first call. Other calls wait until f has returned.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		o.done = true
		f()
	}
}

// OnceValue is like sync.OnceValue, but uses Once.
func OnceValue[T any](f func() T) func() T {
	var once Once
	var value T
	return func() T {
		once.Do(func() { value = f() })
		return value
	}
}
