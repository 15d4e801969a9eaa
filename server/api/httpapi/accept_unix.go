//go:build unix || js

package httpapi

import (
	"errors"
	"syscall"
)

// isPassing reports whether an error of Accept is temporary. Such errors concern a single connection, or a lack of descriptors or memory.
func isPassing(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ECONNABORTED) ||
		errors.Is(err, syscall.ENOBUFS) || errors.Is(err, syscall.ENOMEM)
}
