package child

import (
	"errors"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/windows"
)

// job is a job object that ends its processes when its last handle is closed. Only this process has a handle, and
// Windows closes it when the process ends for any reason.
var job = sync.OnceValues(func() (windows.Handle, error) {
	h, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, os.NewSyscallError("CreateJobObject", err)
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, err = windows.SetInformationJobObject(h, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	return h, os.NewSyscallError("SetInformationJobObject", err)
})

// Bind makes Windows end the started process p when this process ends.
func Bind(p *os.Process) error {
	h, err := job()
	if err != nil {
		return err
	}
	var assigned error
	err = p.WithHandle(func(process uintptr) {
		assigned = os.NewSyscallError("AssignProcessToJobObject", windows.AssignProcessToJobObject(h, windows.Handle(process)))
	})
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return errors.Join(err, assigned)
}
