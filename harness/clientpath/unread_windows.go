package clientpath

import "net"

// hasUnread always returns false on Windows. There, the command "advance" may let time pass before the members have
// received everything from their clients.
func hasUnread(net.Conn) bool { return false }
