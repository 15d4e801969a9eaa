package proc

import (
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
)

// Change is a system call by which a process is about to change a file or a directory, or to make a change durable.
type Change struct {
	Call string // "write", "sync", "create", "rename", "remove", "mkdir", "link", "size" or "allocate"
	Path string
	To   string // for a rename or a link
}

func (c Change) String() string {
	if c.To != "" {
		return c.Call + " " + c.Path + " to " + c.To
	}
	return c.Call + " " + c.Path
}

// Changes pauses a process whenever it is about to make a Change below a directory. A function then decides whether the
// process continues or is killed.
type Changes struct {
	gate
	under string

	watch struct {
		sync.Mutex
		fn   func(Change) (kill bool)
		dead <-chan struct{} // closed when the last killed process has ended
	}
	hold atomic.Pointer[hold] // the last call of Hold
}

// hold keeps the changes that match waiting until released is closed.
type hold struct {
	match    func(Change) bool
	reach    func()
	released chan struct{}
}

// WatchChanges intercepts the changes that the member makes below the given directory, from its next start on. The
// member must not be running.
func (m *Member) WatchChanges(under string) *Changes {
	m.t.Helper()
	c := newChanges(m.t, under)
	m.gate = &c.gate
	return c
}

func newChanges(t testing.TB, under string) *Changes {
	t.Helper()
	c := &Changes{gate: newGate(t, "changes"), under: under}
	c.handle = c.decide
	return c
}

// Ask sets the function that decides about each change from now on. If fn returns true, the process is killed instead
// of making the change. With fn set to nil, all changes are allowed.
//
// fn is called for one change at a time, in the order of the changes. After it has returned true, the process makes no
// further changes, and fn is not called again. When Ask returns, the previous function is no longer called.
func (c *Changes) Ask(fn func(Change) (kill bool)) {
	c.watch.Lock()
	defer c.watch.Unlock()
	c.watch.fn = fn
}

// Hold keeps the changes that match waiting until release is called. Unlike with Ask, the rest of the process continues. reached is closed
// when the first change waits. match may be called concurrently.
func (c *Changes) Hold(match func(Change) bool) (reached <-chan struct{}, release func()) {
	first, released := make(chan struct{}), make(chan struct{})
	c.hold.Store(&hold{match, sync.OnceFunc(func() { close(first) }), released})
	return first, sync.OnceFunc(func() { c.hold.Store(nil); close(released) })
}

// WatchRun runs a command, and calls fn before each change that the command makes below a directory. If fn returns
// true, the command is killed before it makes the change; see Ask.
//
// err is the error of the command. unwatched is not nil if the system calls of the command could not be intercepted. In
// this case, fn was not called.
func WatchRun(t testing.TB, cmd *exec.Cmd, under string, fn func(Change) (kill bool)) (unwatched, err error) {
	t.Helper()
	c := newChanges(t, under)
	c.Ask(fn)
	process, err := c.start(cmd)
	if err != nil {
		return nil, err
	}
	process.Wait()
	c.Ask(nil)
	return c.Err(), process.Err()
}
