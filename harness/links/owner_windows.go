package links

import (
	"net"

	"golang.org/x/sys/windows"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// owners looks for the other ends of connections in all processes.
func (*Network) owners([]int) (ownerFunc, error) {
	return func(c net.Conn) (pid int, known bool) {
		pid = tcpport.Process(c.RemoteAddr().(*net.TCPAddr).Port, c.LocalAddr().(*net.TCPAddr).Port)
		return pid, pid != 0
	}, nil
}

// FromThisUser reports whether the other end of a connection on loopback belongs to the user of this process.
func FromThisUser(c net.Conn) bool {
	local, remote := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)
	pid := tcpport.Process(local.Port, remote.Port)
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return false
	}
	defer windows.CloseHandle(process)
	var token windows.Token
	if windows.OpenProcessToken(process, windows.TOKEN_QUERY, &token) != nil {
		return false
	}
	defer token.Close()
	other, err := token.GetTokenUser()
	own, ownErr := windows.GetCurrentProcessToken().GetTokenUser()
	return err == nil && ownErr == nil && local.IP.Equal(remote.IP) && other.User.Sid.Equals(own.User.Sid)
}
