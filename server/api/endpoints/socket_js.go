package endpoints

import "errors"

// A browser tab has no sockets.

const maxSocketPath = 0

func reuseAddress(uintptr) error { return errors.ErrUnsupported }

func reusePort(uintptr) error { return errors.ErrUnsupported }

func refused(error) bool { return false }
