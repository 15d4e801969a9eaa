//go:build unix

package local

import (
	"os"
	"time"
)

// awaitParent blocks until the parent process, which has the given ID, has ended. The system then gives this process another parent.
func awaitParent(pid int) {
	for os.Getppid() == pid {
		time.Sleep(200 * time.Millisecond)
	}
}
