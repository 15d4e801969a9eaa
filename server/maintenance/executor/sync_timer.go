package executor

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// syncTimeout is the longest time that syncTimer waits for the disk.
	syncTimeout = 2 * time.Second
	// syncInterval is how long a measurement is reused, so that frequent requests do not keep the disk busy.
	syncInterval = 10 * time.Second
)

// syncTimer measures how long it takes to write and sync a small file. The zero value is ready for use.
type syncTimer struct {
	mu struct {
		sync.Mutex
		began time.Time     // start of the last measurement
		took  time.Duration // result of the last measurement that has ended; 0 if it failed
		ended chan struct{} // closed at the end of the last measurement; nil if there was none
	}
}

// read returns the result of a new or recent measurement in dir. If the measurement takes longer than syncTimeout, read
// returns the time elapsed so far.
func (s *syncTimer) read(ctx context.Context, dir string) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	began, ended := s.measure(dir)
	if routine.Await(ctx, ended) != nil {
		return time.Since(began)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.took
}

// measure starts a measurement unless one is in progress or recent. A sync cannot be interrupted, so the goroutine may
// outlive the caller.
func (s *syncTimer) measure(dir string) (began time.Time, ended <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ended != nil {
		select {
		case <-s.mu.ended:
			if time.Since(s.mu.began) < syncInterval {
				return s.mu.began, s.mu.ended
			}
		default:
			return s.mu.began, s.mu.ended
		}
	}
	done, start := make(chan struct{}), time.Now()
	s.mu.began, s.mu.ended = start, done
	go func() {
		defer close(done)
		err := writeSynced(dir)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.took = time.Since(start); err != nil {
			s.mu.took = 0
		}
	}()
	return start, done
}

// writeSynced writes a small file, syncs it and removes it. If the process is killed in between, the next start
// recognizes the file by its name and removes it.
func writeSynced(dir string) error {
	f, err := os.CreateTemp(dir, "tmp-sync-")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}
