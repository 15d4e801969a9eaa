package pace

import (
	"os"
	"runtime"
	"sync"
)

// On a machine with a single processor, Go runs only one goroutine at a time. A goroutine with
// background work then delays requests by up to 10 ms.
//
// secondProcessor therefore raises GOMAXPROCS to 2 while there is background work. Go then runs two
// threads, and the kernel divides the time of the processor between them. With several processors,
// a GOMAXPROCS above their number does not make requests faster.
var secondProcessor struct {
	sync.Mutex
	users int
	lent  bool
}

// needProcessor must be called when background work begins, and releaseProcessor when it has ended.
func (g *Governor) needProcessor() {
	if !g.ownProcess {
		return
	}
	secondProcessor.Lock()
	defer secondProcessor.Unlock()
	if secondProcessor.users++; runtime.GOMAXPROCS(0) == 1 {
		runtime.GOMAXPROCS(2)
		secondProcessor.lent = true
	}
}

func (g *Governor) releaseProcessor() {
	if !g.ownProcess {
		return
	}
	secondProcessor.Lock()
	defer secondProcessor.Unlock()
	if secondProcessor.users--; secondProcessor.users > 0 || !secondProcessor.lent {
		return
	}
	secondProcessor.lent = false
	if os.Getenv("GOMAXPROCS") != "" {
		runtime.GOMAXPROCS(1)
	} else {
		// Unlike GOMAXPROCS(1), this lets Go adapt when the processor limit of the container changes.
		runtime.SetDefaultGOMAXPROCS()
	}
}
