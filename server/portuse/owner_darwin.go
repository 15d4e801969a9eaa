package portuse

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/upkeep-kv/upkeep/backend/vfs"
)

// find returns the process that listens on the TCP port.
func find(address netip.AddrPort) Error {
	pid, command := vfs.Holder(fmt.Sprintf("-iTCP:%d", address.Port()), "-sTCP:LISTEN")
	return Error{PID: pid, Command: cmp.Or(command, "?")}
}
