package textfile

import (
	"bytes"
	"slices"
	"sync"
)

// Watched is the parsed value of one or more files that a member reads again while it runs. It keeps the last value
// that was valid, so a file that cannot be read never counts as empty. Its methods may be called concurrently.
type Watched[T any] struct {
	Paths []string
	Limit Limit
	// Parse gets the contents in the order of Paths, and is called only if they have changed.
	Parse func(contents [][]byte) (T, error)

	mu struct {
		sync.Mutex
		contents [][]byte
		value    T
		loaded   bool // whether any Load has succeeded; contents and value are from the latest one that did
	}
}

// Load reads the files, and returns their current value.
func (w *Watched[T]) Load() (T, error) {
	var none T
	contents := make([][]byte, len(w.Paths))
	for i, path := range w.Paths {
		var err error
		if contents[i], err = Read(path, w.Limit); err != nil {
			return none, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.loaded && slices.EqualFunc(contents, w.mu.contents, bytes.Equal) {
		return w.mu.value, nil
	}
	value, err := w.Parse(contents)
	if err != nil {
		return none, err
	}
	w.mu.contents, w.mu.value, w.mu.loaded = contents, value, true
	return value, nil
}

// Last returns the value of the last successful Load, and reports whether there has been one.
func (w *Watched[T]) Last() (T, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.value, w.mu.loaded
}

// LastValid is like Load, but returns an error only if the files have never been valid.
func (w *Watched[T]) LastValid() (T, error) {
	value, err := w.Load()
	if last, ok := w.Last(); err != nil && ok {
		return last, nil
	}
	return value, err
}
