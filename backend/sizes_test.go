package backend

import (
	"context"
	"maps"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// Sizes from two commits would show more bytes in use than the file has, or a gain that no defragmentation can have.
func TestSizesAreThoseOfOneCommit(t *testing.T) {
	b := open(t, Config{BatchInterval: time.Hour})
	defer closeAndCheck(t, b)
	read := func() Sizes {
		all := b.Sizes()
		return Sizes{File: all.File, InUse: all.InUse, Freed: all.Freed}
	}
	committed := map[Sizes]bool{read(): true}

	seen := map[Sizes]bool{}
	ctx, stop := context.WithCancel(t.Context())
	var reader sync.WaitGroup
	reader.Go(func() {
		for ctx.Err() == nil {
			for range 1000 {
				seen[read()] = true
			}
			runtime.Gosched()
		}
	})
	for rev := 2; rev < 200; rev++ {
		put(b, rev, strings.Repeat("v", 5000))
		flush(t, b)
		committed[read()] = true
	}
	stop()
	reader.Wait()

	maps.DeleteFunc(seen, func(s Sizes, _ bool) bool { return committed[s] })
	if len(seen) > 0 {
		t.Errorf("no commit has left these sizes: %+v", seen)
	}
}
