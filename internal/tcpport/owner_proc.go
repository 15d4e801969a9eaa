//go:build !darwin && !windows

package tcpport

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// find finds the sockets at an address in /proc/net/tcp, and then the process that has a descriptor for one of them.
func find(address netip.AddrPort) InUseError {
	sockets := socketsAt(address)
	u := InUseError{}
	switch {
	case len(sockets.listening) > 0:
		u.PID, u.Command = owner(sockets.listening)
	case len(sockets.connected) > 0:
		u.Connection = true
		u.PID, u.Command = owner(sockets.connected)
	default:
		u.Ended = sockets.ended
	}
	return u
}

// owner returns the process that has one of the sockets open, or 0 if there is none that this process may inspect.
func owner(sockets map[string]bool) (pid int, command string) {
	descriptors, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return 0, ""
	}
	for _, path := range descriptors {
		target, err := os.Readlink(path)
		if err != nil || !sockets[target] {
			continue // the process has ended, or belongs to another user
		}
		pid, err := strconv.Atoi(strings.Split(path, "/")[2])
		if err != nil {
			continue
		}
		return pid, commandOf(pid)
	}
	return 0, ""
}

// sockets are the sockets with the same local address, in the format of the links in /proc/<pid>/fd.
type sockets struct {
	listening, connected map[string]bool
	ended                bool // there is a connection in the state TIME_WAIT, which belongs to no process
}

// socketsAt returns the sockets that prevent a process from listening on an address.
func socketsAt(address netip.AddrPort) sockets {
	const stateTimeWait, stateListen = "06", "0A"
	found := sockets{listening: map[string]bool{}, connected: map[string]bool{}}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		file, err := os.Open(table)
		if err != nil {
			continue
		}
		// sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode ...
		for lines := bufio.NewScanner(file); lines.Scan(); {
			f := strings.Fields(lines.Text())
			if len(f) <= 9 || !overlaps(f[1], address) {
				continue
			}
			link := "socket:[" + f[9] + "]"
			switch f[3] {
			case stateListen:
				found.listening[link] = true
			case stateTimeWait:
				found.ended = true
			default:
				found.connected[link] = true
			}
		}
		file.Close()
	}
	return found
}

// overlaps reports whether a local address in /proc/net/tcp, such as 0100007F:094B, has the same port as the given address and the same IP
// address. An unspecified IP address, such as 0.0.0.0, includes all others.
func overlaps(local string, address netip.AddrPort) bool {
	host, port, _ := strings.Cut(local, ":")
	if port != fmt.Sprintf("%04X", address.Port()) {
		return false
	}
	raw, err := hex.DecodeString(host)
	if err != nil || len(raw)%4 != 0 {
		return false
	}
	for word := raw; len(word) > 0; word = word[4:] { // the kernel prints the address as numbers of 32 bits
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, _ := netip.AddrFromSlice(raw)
	ip, wanted := ip.Unmap(), address.Addr().Unmap()
	return ip == wanted || ip.IsUnspecified() || !wanted.IsValid() || wanted.IsUnspecified()
}

// commandOf returns the start of the command line of a process. It omits the flags, because they may contain passwords.
func commandOf(pid int) string {
	const most = 80
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return "?"
	}
	words, _, _ := strings.Cut(string(text), "\x00-")
	command := strings.TrimSpace(strings.ReplaceAll(words, "\x00", " "))
	if len(command) > most {
		command = command[:most] + "..."
	}
	return command
}
