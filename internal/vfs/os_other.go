//go:build unix && !linux && !darwin

package vfs

import (
	"errors"
	"os"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

func datasync(f *os.File) error { return f.Sync() }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }

// FreeBytes returns reserve.Unknown. There is no portable way to determine the free space.
func FreeBytes(string) (int64, error) { return reserve.Unknown, nil }
