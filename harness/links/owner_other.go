//go:build !linux && !windows

package links

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// owners looks for the other ends of connections in the given processes.
func (*Network) owners(pids []int) (ownerFunc, error) {
	list := strconv.Itoa(os.Getpid())
	for _, pid := range pids {
		list += "," + strconv.Itoa(pid)
	}
	sockets, err := established("-p", list)
	return func(c net.Conn) (pid int, known bool) {
		// While our own end is established, the other one is open, even if it belongs to none of the processes.
		pid = sockets[socketName(c.RemoteAddr(), c.LocalAddr())]
		return pid, pid != 0 || sockets[socketName(c.LocalAddr(), c.RemoteAddr())] != 0
	}, err
}

// FromThisUser reports whether the other end of a connection on loopback belongs to the user of this process.
func FromThisUser(c net.Conn) bool {
	sockets, _ := established("-u", strconv.Itoa(os.Geteuid())) // after an error, there are none
	return sockets[socketName(c.RemoteAddr(), c.LocalAddr())] != 0
}

func socketName(local, remote net.Addr) string { return local.String() + "->" + remote.String() }

// lsofTimeout ends an lsof that hangs, for example on a network file system.
const lsofTimeout = 30 * time.Second

// established returns the process of each established TCP socket that a flag of lsof selects, by its socketName.
func established(flag, value string) (map[string]int, error) {
	program, err := exec.LookPath("lsof")
	if err != nil {
		program = "/usr/sbin/lsof" // part of macOS, but not in every PATH
	}
	ctx, cancel := context.WithTimeout(context.Background(), lsofTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "-nP", "-a", flag, value, "-iTCP", "-sTCP:ESTABLISHED", "-F", "pn")
	cmd.WaitDelay = time.Second
	fields, err := cmd.Output()
	// lsof also exits with an error if only one of the processes has ended.
	if err != nil && (len(fields) == 0 || !cmd.ProcessState.Exited()) {
		return nil, fmt.Errorf("lsof cannot list the connections: %w", err)
	}
	sockets, pid := map[string]int{}, 0
	for field := range strings.FieldsSeq(string(fields)) {
		switch field[0] {
		case 'p':
			pid, _ = strconv.Atoi(field[1:])
		case 'n':
			sockets[field[1:]] = pid
		}
	}
	return sockets, nil
}
