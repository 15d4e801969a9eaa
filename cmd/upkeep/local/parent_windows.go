package local

import "os"

// awaitParent blocks until the parent process, which has the given ID, has ended.
func awaitParent(pid int) {
	if parent, err := os.FindProcess(pid); err == nil {
		_, _ = parent.Wait() // an error also means that the parent has ended
	}
}
