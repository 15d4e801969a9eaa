//go:build unix && !linux

package child

import "syscall"

// Attributes returns the attributes of a child process. If group is set, the child gets its own process group, so that
// Ctrl-C does not reach it.
func Attributes(group bool) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: group} }
