package tcpport

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// find returns the process that listens on the TCP port.
func find(address netip.AddrPort) InUseError {
	pid, command := vfs.Holder(fmt.Sprintf("-iTCP:%d", address.Port()), "-sTCP:LISTEN")
	return InUseError{PID: pid, Command: cmp.Or(command, "?")}
}
