package proc

import "testing"

// WatchProgram returns the path of a program that runs the given one, and intercepts the changes that its processes
// make below a directory. It is for processes that this package does not start. They must end before the test does.
func WatchProgram(t testing.TB, program, under string) (wrapped string, c *Changes) {
	t.Helper()
	c = newChanges(t, under)
	return c.wrap(t, program), c
}
