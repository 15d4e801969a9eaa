//go:build !linux && !windows

package links

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
)

// owner returns the name of the member whose process has the other end of the connection, or "" if it is not a member.
func (n *Network) owner(c net.Conn) string {
	for name, pid := range n.running() {
		if hasOtherEnd(c, "-p", pid) {
			return name
		}
	}
	return ""
}

// FromThisUser reports whether the other end of a connection on loopback belongs to the user of this process.
func FromThisUser(c net.Conn) bool {
	return hasOtherEnd(c, "-u", os.Geteuid())
}

// hasOtherEnd reports whether the processes that a flag of lsof selects have the other end of a connection. lsof is
// part of the system.
func hasOtherEnd(c net.Conn, flag string, id int) bool {
	sockets, _ := exec.Command("lsof", "-nP", "-a", flag, fmt.Sprint(id), "-iTCP", "-F", "n").Output()
	return strings.Contains(string(sockets), fmt.Sprintf("n%v->%v\n", c.RemoteAddr(), c.LocalAddr()))
}
