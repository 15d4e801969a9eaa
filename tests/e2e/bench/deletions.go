package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// awaitDeletions waits until the members have freed the space of all files that they have deleted. After a
// defragmentation, Upkeep frees the space of the old file step by step. This is a part of the maintenance that can delay
// requests, although the call has already returned. Only Linux shows such files.
func (c *cluster) awaitDeletions(ctx context.Context) {
	for _, process := range c.processes {
		for hasDeleted(process.PID(), c.dir) && routine.Sleep(ctx, 10*time.Millisecond) == nil {
		}
	}
}

// hasDeleted reports whether a process still has a file open that was deleted from dir.
func hasDeleted(pid int, dir string) bool {
	descriptors := fmt.Sprintf("/proc/%d/fd", pid)
	entries, _ := os.ReadDir(descriptors) // an error means that there is nothing to wait for
	for _, entry := range entries {
		path, _ := os.Readlink(filepath.Join(descriptors, entry.Name())) // fails if the file was just closed
		if strings.HasPrefix(path, dir) && strings.HasSuffix(path, " (deleted)") {
			return true
		}
	}
	return false
}
