// tests/macos-overlay.sh adds this file to package net.

package net

import (
	"internal/stringslite"
	"syscall"
)

const soReusePort = 15

// bindLikeMacOS lets a listener on one address share its port with a listener on all addresses.
func bindLikeMacOS(socket int, address syscall.Sockaddr) error {
	err := syscall.Bind(socket, address)
	if tcp, ok := sockaddrToTCP(address).(*TCPAddr); ok && err == syscall.EADDRINUSE && onlyOverlaps(tcp) {
		syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, soReusePort, 1)
		err = syscall.Bind(socket, address)
	}
	return err
}

// listenLikeMacOS consents to the sharing. It does so last, so that Linux still refuses an address that is taken.
func listenLikeMacOS(socket, backlog int) error {
	defer syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, soReusePort, 1)
	return listenFunc(socket, backlog)
}

// onlyOverlaps reports whether the port has listeners, and all are of the other kind: on one address, or on all.
func onlyOverlaps(address *TCPAddr) (found bool) {
	const listening = "0A"
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, err := open(path)
		if err != nil {
			continue
		}
		defer table.close()
		for line, ok := table.readLine(); ok; line, ok = table.readLine() {
			fields := getFields(line) // number, local address, remote address, state
			host, digits, _ := stringslite.Cut(fields[1], ":")
			if port, _, _ := xtoi(digits); port != address.Port || fields[3] != listening {
				continue
			}
			if onAll := countAnyByte(host, "0") == len(host); onAll == address.IP.IsUnspecified() {
				return false
			}
			found = true
		}
	}
	return found
}
