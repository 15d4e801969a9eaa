package subprocess

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// killedCode is the exit code of a process that kill has terminated.
const killedCode = 128 + 9

var (
	ntdll     = windows.NewLazySystemDLL("ntdll.dll")
	ntSuspend = ntdll.NewProc("NtSuspendProcess")
	ntResume  = ntdll.NewProc("NtResumeProcess")
)

// control passes the process's handle to a system call. It is not an error if the process has already ended.
func (p *Process) control(call func(h windows.Handle) error) error {
	var failed error
	err := p.cmd.Process.WithHandle(func(h uintptr) { failed = call(windows.Handle(h)) })
	if errors.Is(err, os.ErrProcessDone) || errors.Is(failed, windows.ERROR_ACCESS_DENIED) {
		return nil // Windows returns ERROR_ACCESS_DENIED while the process is exiting
	}
	return errors.Join(err, failed)
}

// native is like control, but calls a function of ntdll. Such functions return a status instead of an error.
func (p *Process) native(function *windows.LazyProc) error {
	return p.control(func(h windows.Handle) error {
		if status, _, _ := function.Call(uintptr(h)); status != 0 {
			return os.NewSyscallError(function.Name, windows.NTStatus(status))
		}
		return nil
	})
}

// Terminate makes the process stop gracefully by closing its input, because Windows has no signals. This works only
// for a process of StartMember.
func (p *Process) Terminate() error {
	if p.input == nil {
		return errors.ErrUnsupported
	}
	err := p.input.Close()
	if errors.Is(err, os.ErrClosed) {
		err = nil
	}
	return errors.Join(err, p.Resume())
}

// terminateChildren does nothing, because Windows cannot signal a group of processes.
func (p *Process) terminateChildren() {}

func (p *Process) Kill() error {
	return p.control(func(h windows.Handle) error { return windows.TerminateProcess(h, killedCode) })
}

func (p *Process) Pause() error  { return p.native(ntSuspend) }
func (p *Process) Resume() error { return p.native(ntResume) }

// WasKilled reports whether kill ended the process. Call it only after the process has ended.
func (p *Process) WasKilled() bool { return p.ExitCode() == killedCode }

// Detached returns the attributes of a process that outlives this one and its terminal. It gets a hidden console,
// because without one, each of its children would open a window.
//
// An SSH server ends the job object of a login with all its processes. So the process leaves the job if that is
// allowed. Otherwise, asking for it would make the start fail.
func Detached() *syscall.SysProcAttr {
	attributes := &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP | windows.CREATE_NO_WINDOW}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	var pinner runtime.Pinner // the call takes the address as a number, so limits must not be on a stack that moves
	pinner.Pin(&limits)
	defer pinner.Unpin()
	err := windows.QueryInformationJobObject(0, windows.JobObjectExtendedLimitInformation, // 0 is the own job
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)), nil)
	if err == nil && limits.BasicLimitInformation.LimitFlags&windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK != 0 {
		attributes.CreationFlags |= windows.CREATE_BREAKAWAY_FROM_JOB
	}
	return attributes
}
