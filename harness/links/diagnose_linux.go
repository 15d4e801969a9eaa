package links

import (
	"encoding/binary"
	"strconv"

	"golang.org/x/sys/unix"
)

// request asks the kernel for one TCP socket, given its addresses. See inet_diag_req_v2 in linux/inet_diag.h.
type request struct {
	Header                     unix.NlMsghdr
	Family, Protocol, Ext, Pad uint8
	States                     uint32
	LocalPort, RemotePort      [2]byte
	Local, Remote              [16]byte
	Interface                  uint32
	Cookie                     [2]uint32
}

const (
	// inodeAt is the offset of the inode in the response, at the end of the fixed part. The user precedes it.
	inodeAt  = unix.SizeofNlMsghdr + 68
	stateAt  = unix.SizeofNlMsghdr + 1
	noCookie = ^uint32(0)
)

// diagnose asks the kernel's socket diagnostics for a socket on loopback, given its ports. The result is empty
// if there is no such socket or the kernel lacks the diagnostics.
func diagnose(local, remote int) socket {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return socket{}
	}
	defer unix.Close(fd)
	loopback := [16]byte{127, 0, 0, 1}
	ask := request{
		Header: unix.NlMsghdr{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST},
		Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, States: ^uint32(0),
		Local: loopback, Remote: loopback, Cookie: [2]uint32{noCookie, noCookie},
	}
	ask.Header.Len = uint32(binary.Size(ask))
	binary.BigEndian.PutUint16(ask.LocalPort[:], uint16(local))
	binary.BigEndian.PutUint16(ask.RemotePort[:], uint16(remote))
	message, err := binary.Append(nil, binary.NativeEndian, ask)
	if err != nil {
		return socket{}
	}
	if err := unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return socket{}
	}
	answer := make([]byte, 4096)
	size, _, err := unix.Recvfrom(fd, answer, 0)
	if err != nil || size < inodeAt+4 || binary.NativeEndian.Uint16(answer[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return socket{}
	}
	if answer[stateAt] == unix.BPF_TCP_LISTEN { // without such a connection, the kernel returns a listener on its port
		return socket{}
	}
	number := func(at int) string { return strconv.FormatUint(uint64(binary.NativeEndian.Uint32(answer[at:])), 10) }
	return socket{user: number(inodeAt - 4), inode: number(inodeAt)}
}
