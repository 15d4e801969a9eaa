package child

import "syscall"

// Attributes returns the attributes of a child process. If group is set, the child gets its own process group, so that
// Ctrl-C does not reach it.
func Attributes(group bool) *syscall.SysProcAttr {
	attributes := &syscall.SysProcAttr{}
	if group {
		attributes.CreationFlags = syscall.CREATE_NEW_PROCESS_GROUP
	}
	return attributes
}
