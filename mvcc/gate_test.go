package mvcc

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The writer sleeps while a reader waits. If the reader waited for a mutex, virtual time would stand still.
func TestTimePassesWhileAReaderWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var g gate
		g.Lock()
		start, waited := time.Now(), make(chan time.Duration)
		go func() {
			g.RLock()
			defer g.RUnlock()
			waited <- time.Since(start)
		}()
		time.Sleep(time.Second)
		g.Unlock()
		if got := <-waited; got != time.Second {
			t.Errorf("the reader has waited for %v, want 1s", got)
		}
	})
}
