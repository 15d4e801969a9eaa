package dbfile

import (
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// The functions of the Restart Manager, which can tell which processes have a file open.
var (
	restartManager      = windows.NewLazySystemDLL("rstrtmgr.dll")
	rmStartSession      = restartManager.NewProc("RmStartSession")
	rmRegisterResources = restartManager.NewProc("RmRegisterResources")
	rmGetList           = restartManager.NewProc("RmGetList")
	rmEndSession        = restartManager.NewProc("RmEndSession")
)

// affected is the structure RM_PROCESS_INFO.
type affected struct {
	pid                              uint32
	started                          windows.Filetime
	name                             [256]uint16
	service                          [64]uint16
	kind, status, session, restarted uint32
}

// ownerOf returns a process that has the file open. If path is a directory, it returns a process
// that has one of its files open. The PID is 0 if none is found.
func ownerOf(path string) (pid int, command string) {
	path, err := filepath.Abs(path) // the Restart Manager needs absolute paths
	if err != nil {
		return 0, ""
	}
	paths := []string{path}
	if within, err := vfs.Find(path, "*"); err == nil && len(within) > 0 {
		paths = within
	}
	var files []*uint16
	for _, path := range paths {
		if file, err := windows.UTF16PtrFromString(path); err == nil {
			files = append(files, file)
		}
	}
	if len(files) == 0 || restartManager.Load() != nil {
		return 0, ""
	}
	var session uint32
	var key [33]uint16
	if status, _, _ := rmStartSession.Call(uintptr(unsafe.Pointer(&session)), 0, uintptr(unsafe.Pointer(&key[0]))); status != 0 {
		return 0, ""
	}
	defer rmEndSession.Call(uintptr(session))
	if status, _, _ := rmRegisterResources.Call(uintptr(session), uintptr(len(files)), uintptr(unsafe.Pointer(&files[0])), 0, 0, 0, 0); status != 0 {
		return 0, ""
	}
	var found [8]affected
	var all, reasons uint32
	n := uint32(len(found))
	status, _, _ := rmGetList.Call(uintptr(session), uintptr(unsafe.Pointer(&all)), uintptr(unsafe.Pointer(&n)),
		uintptr(unsafe.Pointer(&found[0])), uintptr(unsafe.Pointer(&reasons)))
	if status != 0 || n == 0 || found[0].pid == 0 {
		return 0, ""
	}
	return int(found[0].pid), filepath.Base(windows.UTF16ToString(found[0].name[:]))
}
