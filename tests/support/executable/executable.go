// Package executable writes programs and scripts that a test then runs.
package executable

import (
	"os"
	"syscall"
	"testing"
)

// Write writes a file that everyone may execute.
//
// Linux refuses to execute a file that any process has open for writing ("text file busy"). If a parallel test started a process during
// the write, that process would have the file open until it has loaded its own program. So no process may be started meanwhile.
func Write(t testing.TB, path string, content []byte) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, content, 0o755); err != nil {
		t.Fatal(err)
	}
}
