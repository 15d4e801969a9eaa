package tcpport

import (
	"fmt"
	"net"
	"net/netip"
	"os"
)

// InUseError means that an address is in use. It contains the process that uses the address, if that could be
// determined.
type InUseError struct {
	Port    int
	PID     int    // 0 if unknown, for example because it belongs to another user
	Command string // shortened command line of the process
	// Connection is true if no process listens on the port. Instead, a connection uses it. The system chooses the ports of outgoing
	// connections, and may choose one that a listener needs later.
	Connection bool
	// Ended is true if no process uses the port. The system keeps the port of a connection for a minute after its end.
	Ended bool
	Err   error
}

func (e *InUseError) Error() string {
	by := "another process"
	switch {
	case e.Ended:
		return fmt.Sprintf("port %d is not free yet: a connection that used it has ended, and the system keeps its port for up to a minute; "+
			"try again then", e.Port)
	case e.PID == os.Getpid() && !e.Connection:
		return fmt.Sprintf("port %d is in use by this process itself: it occurs twice in the configuration", e.Port)
	case e.PID == os.Getpid():
		by = "this process itself"
	case e.PID > 0:
		by = fmt.Sprintf("process %d (%s)", e.PID, e.Command)
	}
	if e.Connection {
		by = "a connection of " + by
	}
	return fmt.Sprintf("port %d is in use by %s", e.Port, by)
}

func (e *InUseError) Unwrap() error { return e.Err }

// User returns the process that uses a TCP address. Its PID is 0 if there is none, or if it is unknown.
func User(address netip.AddrPort) InUseError { return find(address) }

// Explain converts the error of a failed Listen on a TCP address to an *Error if the port is in use. It returns all other errors unchanged.
func Explain(err error, address string) error {
	if !InUse(err) {
		return err
	}
	resolved, resolveErr := net.ResolveTCPAddr("tcp", address)
	if resolveErr != nil {
		return err
	}
	use := find(resolved.AddrPort())
	use.Port, use.Err = resolved.Port, err
	return &use
}
