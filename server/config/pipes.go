//go:build !js

package config

import (
	"os/signal"
	"syscall"
)

// surviveClosedPipes ignores SIGPIPE. By default, a write to a closed pipe on standard output or standard error would end the program.
func surviveClosedPipes() { signal.Ignore(syscall.SIGPIPE) }
