// Package child starts processes that end when this one ends.
//
// It exports the released names of package internal/child, which documents them.
package child

import (
	"io"
	"os"
	"os/exec"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/child"
)

func Attributes(group bool) *syscall.SysProcAttr { return child.Attributes(group) }

func Bind(p *os.Process) error { return child.Bind(p) }

func EndWithParent(signals chan<- os.Signal) { child.EndWithParent(signals) }

func Environ() []string { return child.Environ() }

func Tie(cmd *exec.Cmd) (input io.Closer, err error) { return child.Tie(cmd) }
