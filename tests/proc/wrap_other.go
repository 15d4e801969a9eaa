//go:build !linux

package proc

import (
	"errors"
	"testing"
)

func (g *gate) wrap(_ testing.TB, program string) string {
	g.fail(errors.ErrUnsupported)
	return program
}
