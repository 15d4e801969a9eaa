package clientpath

import "net"

// hasUnread always returns false in a browser tab. There, the clients are goroutines, and no time passes while one of them can run.
func hasUnread(net.Conn) bool { return false }
