package browser

import (
	"os/exec"
	"syscall"
)

func ofItsOwnGroup() *syscall.SysProcAttr { return nil }

// killGroup kills the browser. Its other processes then end by themselves.
func killGroup(cmd *exec.Cmd) { _ = cmd.Process.Kill() }
