package child

import "syscall"

// Attributes returns process attributes that make the kernel kill the child when the thread that started it ends. If
// group is set, the child gets its own process group, so that Ctrl-C does not reach it.
func Attributes(group bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: group, Pdeathsig: syscall.SIGKILL}
}
