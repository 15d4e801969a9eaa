//go:build !linux

package proctime

import (
	"errors"
	"time"
)

// Of fails on this system.
func Of(int) (time.Duration, error) { return 0, errors.ErrUnsupported }
