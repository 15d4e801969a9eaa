package links

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
)

// socket has the decimal IDs of a socket and of its user. Once a process has closed the socket, both may be "0".
type socket struct{ user, inode string }

// FromThisUser reports whether the other end of a connection on loopback belongs to the user of this process.
func FromThisUser(c net.Conn) bool {
	local, remote := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)
	s := diagnose(local.Port, remote.Port)
	for try := 0; try < 3 && s.inode == ""; try++ { // the table may skip a line while other sockets close
		s = inTable(local.Port, remote.Port)
	}
	// The ports identify a socket only together with the address that both lookups assume.
	return local.IP.Equal(net.IPv4(127, 0, 0, 1)) && s.inode != "0" && s.user == fmt.Sprint(os.Geteuid())
}

// owners looks for the other ends of connections in the given processes.
func (n *Network) owners(pids []int) (ownerFunc, error) {
	byTarget := map[string]int{}
	for _, pid := range pids {
		fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) { // a process that ends causes other errors
			return nil, err
		}
		for _, fd := range fds {
			if target, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fd.Name())); err == nil {
				byTarget[target] = pid
			}
		}
	}
	return func(c net.Conn) (pid int, known bool) {
		inode := n.inodeOf(c.RemoteAddr().(*net.TCPAddr).Port, c.LocalAddr().(*net.TCPAddr).Port)
		return byTarget["socket:["+inode+"]"], inode != "" && inode != "0"
	}, nil
}

// inodeOf returns the inode of the socket with these ports on loopback, or "" if there is none. It asks the kernel for
// this one socket, because reading the table of all sockets is slow on a busy machine.
//
// Some kernels do not support this request, and answer as if the socket did not exist. Until the request has succeeded
// once, inodeOf therefore also reads the table.
func (n *Network) inodeOf(local, remote int) string {
	inode := diagnose(local, remote).inode
	if inode != "" {
		n.diagnosed.Store(true)
	}
	if n.diagnosed.Load() {
		return inode
	}
	return inTable(local, remote).inode
}

// inTable returns a socket according to /proc/net/tcp. The result is empty if it is not listed. The lines of
// that file have the format "number: local remote state queues timer retransmits uid timeout inode".
func inTable(local, remote int) socket {
	// Java connects through sockets of IPv6, which have a table of their own.
	for _, t := range [][2]string{{"tcp", "0100007F"}, {"tcp6", "0000000000000000FFFF00000100007F"}} {
		table, _ := os.ReadFile("/proc/net/" + t[0]) // after an error, the socket is not found
		_, rest, _ := strings.Cut(string(table), fmt.Sprintf(" %s:%04X %s:%04X ", t[1], local, t[1], remote))
		line, _, _ := strings.Cut(rest, "\n")
		if f := strings.Fields(line); len(f) > 6 {
			return socket{user: f[4], inode: f[6]}
		}
	}
	return socket{}
}
