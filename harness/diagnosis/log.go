package diagnosis

import (
	"bytes"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/virtualtime"
)

// A log keeps at most this many facts of a test, and this many bytes of their keys.
const keptFacts, keptKeyBytes = 20_000, 4 << 20

// Log collects the facts of the current test. Its methods may be called concurrently.
type Log struct {
	observed func(Fact)
	origin   time.Time // the real time at which virtualtime.Real was 0

	mu       sync.Mutex
	test     string
	facts    Test
	keyBytes int
	full     bool
}

// NewLog returns a log that also passes its facts to observed, which may be nil. Call it outside of virtual time.
func NewLog(observed func(Fact)) *Log {
	return &Log{observed: observed, origin: time.Now().Round(0).Add(-virtualtime.Real())}
}

// Add adds a fact. A fact of the kind Began replaces all earlier ones.
func (l *Log) Add(f Fact) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case f.Kind == Began:
		if len(l.facts) > 0 {
			l.addLocked(Fact{Kind: Ended})
		}
		l.test, l.facts, l.keyBytes, l.full = rand.Text(), nil, 0, false
	case l.full || len(l.facts) == 0:
		return
	case len(l.facts) == keptFacts || l.keyBytes > keptKeyBytes:
		f, l.full = Fact{Kind: Overflowed}, true
	}
	l.addLocked(f)
}

func (l *Log) addLocked(f Fact) {
	f.Test, f.At = l.test, l.now()
	f.Keys = Keys{bytes.Clone(f.Key), bytes.Clone(f.End)} // they may share their memory with a large request
	l.facts, l.keyBytes = append(l.facts, f), l.keyBytes+len(f.Key)+len(f.End)
	if l.observed != nil {
		l.observed(f)
	}
}

func (l *Log) now() time.Time { return l.origin.Add(virtualtime.Real()) }

// Test returns the facts as if the test ended now.
func (l *Log) Test() Test {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append(slices.Clip(l.facts), Fact{Kind: Ended, At: l.now()})
}
