//go:build (unix || js) && !linux && !darwin

package pace

import (
	"errors"
	"time"
)

var started = time.Now()

// processorTime returns the elapsed time, including time spent waiting. This system does not report
// the processor time of a thread.
func processorTime() time.Duration { return time.Since(started) }

func onMainThread() bool { return false }

type osThread struct{}

func (*osThread) open() error          { return errors.ErrUnsupported }
func (*osThread) lower() error         { return errors.ErrUnsupported }
func (*osThread) raise() error         { return errors.ErrUnsupported }
func (*osThread) total() time.Duration { return 0 }
func (*osThread) close()               {}
