package tcpport

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// InUse reports whether a listener could not be opened because its address is in use.
func InUse(err error) bool {
	return errors.Is(err, windows.WSAEADDRINUSE) || errors.Is(err, syscall.EADDRINUSE)
}

// find returns the process that listens on the TCP port.
func find(address netip.AddrPort) InUseError {
	pid := Process(int(address.Port()), 0)
	if pid == 0 {
		return InUseError{}
	}
	return InUseError{PID: pid, Command: programOf(pid)}
}

var getExtendedTCPTable = windows.NewLazySystemDLL("iphlpapi.dll").NewProc("GetExtendedTcpTable")

// rows describes the rows in the system's table of TCP sockets, for one address family. All fields except family are in bytes: the size of
// a row, and the offsets of its columns.
type rows struct{ family, size, localPort, remotePort, pid int }

var tables = []rows{
	{windows.AF_INET, 24, 8, 16, 20},
	{windows.AF_INET6, 56, 20, 44, 52},
}

// Process returns the process that has a TCP socket with these ports, or 0 if there is none. For a listener, remote is 0.
func Process(local, remote int) int {
	for _, t := range tables {
		for table := readTable(t.family); len(table) >= t.size; table = table[t.size:] {
			port := func(at int) int { return int(binary.BigEndian.Uint16(table[at:])) }
			if port(t.localPort) == local && (port(t.remotePort) == remote || remote == 0 && isListener(t, table)) {
				return int(binary.LittleEndian.Uint32(table[t.pid:]))
			}
		}
	}
	return 0
}

// isListener reports whether a socket is a listener. It checks the state, because the remote port of a listener can have any value. The
// state is the first column for IPv4, and precedes the process for IPv6.
func isListener(t rows, row []byte) bool {
	const stateListen = 2
	at := 0
	if t.family == windows.AF_INET6 {
		at = t.pid - 4
	}
	return binary.LittleEndian.Uint32(row[at:]) == stateListen
}

// readTable returns the rows of all TCP sockets of a family.
func readTable(family int) []byte {
	const ownerPIDAll = 5 // TCP_TABLE_OWNER_PID_ALL
	for size := uint32(64 << 10); ; {
		table := make([]byte, size)
		status, _, _ := getExtendedTCPTable.Call(uintptr(unsafe.Pointer(&table[0])), uintptr(unsafe.Pointer(&size)), 0,
			uintptr(family), ownerPIDAll, 0)
		switch {
		case windows.Errno(status) == windows.ERROR_INSUFFICIENT_BUFFER:
			size += 4 << 10 // there may be more sockets in the next call
		case status != 0:
			return nil
		default:
			return table[4:] // skip the number of rows
		}
	}
}

func programOf(pid int) string {
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return "?"
	}
	defer windows.CloseHandle(process)
	path := make([]uint16, windows.MAX_LONG_PATH)
	size := uint32(len(path))
	if windows.QueryFullProcessImageName(process, 0, &path[0], &size) != nil {
		return "?"
	}
	return windows.UTF16ToString(path[:size])
}
