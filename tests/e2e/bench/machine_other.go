//go:build !linux

package main

import (
	"errors"
	"runtime"
)

// These facts are available only on Linux. On other systems, the rows are measured too, but the machine is described in
// less detail.

func system() (kernel string, memoryBytes uint64, err error) { return runtime.GOOS, 0, nil }

func preference() int { return 0 }

func fileSystem(string) string { return "a file system of " + runtime.GOOS }

func writeAll() {}

func reportStandstills() error { return errors.ErrUnsupported }
