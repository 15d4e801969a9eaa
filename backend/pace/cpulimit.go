package pace

import (
	"sync"
	"time"
)

// cpuLimitInterval is how often a cpuLimit is read again. An operator can set or lift it while the member runs.
const cpuLimitInterval = 10 * time.Second

// cpuLimit knows whether a cgroup of Linux limits the CPU time of the process, as in a container. Work on an idle
// processor then counts for the limit, too, and the kernel stops the whole process when it is reached. GOMAXPROCS does
// not show all limits, because Go rounds them up, and to at least 2.
type cpuLimit struct {
	read func() bool

	mu struct {
		sync.Mutex
		isSet    bool
		nextRead time.Time
	}
}

// isSet reports whether there is a limit. Only jobs call it, so an idle member reads no files.
func (l *cpuLimit) isSet() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !now.Before(l.mu.nextRead) {
		l.mu.isSet = l.read()
		l.mu.nextRead = now.Add(cpuLimitInterval)
	}
	return l.mu.isSet
}
