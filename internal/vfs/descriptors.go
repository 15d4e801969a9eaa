package vfs

import (
	"errors"
	"syscall"
	"time"
)

// descriptorTimeout is the maximum duration of AwaitDescriptor.
const descriptorTimeout = time.Minute

// AwaitDescriptor calls the function open. If that fails because the process or the system has no
// file descriptor left, AwaitDescriptor repeats the call for up to descriptorTimeout. It is meant
// for files that a member cannot run without. Other callers should return the error and try again
// later.
func AwaitDescriptor(open func() error) error {
	const maxPause = 100 * time.Millisecond
	start := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		err := open()
		missing := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
		if !missing || time.Since(start) >= descriptorTimeout {
			return err
		}
		time.Sleep(pause)
	}
}
