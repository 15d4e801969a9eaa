// Package boltfile reads and writes the pages of a bbolt file without bbolt, for the things that bbolt does too slowly
// or not at all. format.go draws the pages.
//
//   - Check and Walker find damaged pages, on which bbolt would panic.
//   - ListFree stores the free list that a check has found, so that bbolt need not read the file again.
//   - Loader writes a new file from sorted keys, and TakeSample helps to predict its size.
//   - FindAll reads many scattered keys at once.
//   - Counter and Show describe the pages for display.
package boltfile

import (
	"errors"
	"fmt"
)

// Package backend exports these errors, so they have its name.
var (
	ErrCorrupt = errors.New("backend: file is corrupt")
	ErrNoPage  = errors.New("backend: the file has no such page")
)

// Corruptf returns an error that matches ErrCorrupt.
func Corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}
