//go:build unix || js

package tcpport

import (
	"errors"
	"syscall"
)

// InUse reports whether a listener could not be opened because its address is in use.
func InUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
