//go:build unix && !linux && !darwin

package vfs

import (
	"errors"
	"math"
	"os"
)

func datasync(f *os.File) error { return f.Sync() }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }

// FreeBytes returns the maximum value, which disables the checks that use it. There is no portable
// way to determine the free space.
func FreeBytes(string) (int64, error) { return math.MaxInt64, nil }
