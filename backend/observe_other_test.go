//go:build !linux

package backend

import (
	"os"
	"testing"
)

// observe returns a descriptor of the current file.
func observe(t *testing.T, b *Backend) *os.File {
	f, err := os.Open(b.cfg.Path)
	must(t, err)
	return f
}
