//go:build !linux && !darwin

package vfs

import (
	"errors"
	"io/fs"
	"os"
)

// MakeHole is not supported on this system.
func MakeHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

// MakesHoles returns false on this system.
func MakesHoles(*os.File) bool { return false }

// AllocatedBytes returns the size of a file.
func AllocatedBytes(info fs.FileInfo) int64 { return info.Size() }
