//go:build !linux

package proc

import (
	"errors"
	"os/exec"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
)

// pendingCall is an intercepted system call. On this system, calls cannot be intercepted, so there is never one.
type pendingCall struct{ exited <-chan struct{} }

func (*pendingCall) allow() {}

func newGate(testing.TB, string) gate { return gate{} }

func (g *gate) start(cmd *exec.Cmd) (*subprocess.Process, error) {
	g.fail(errors.ErrUnsupported)
	return subprocess.Start(cmd)
}

func (*Changes) decide(*pendingCall) {}
