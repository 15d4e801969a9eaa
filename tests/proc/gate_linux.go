package proc

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
)

// pendingCall is a system call that the kernel has not executed yet.
type pendingCall struct {
	notification
	listener int
	exited   <-chan struct{} // closed when the process has ended
}

// allow lets the kernel execute the call.
func (c *pendingCall) allow() {
	control(c.listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer{id: c.id, flags: continueCall}))
}

func newGate(t testing.TB, calls string) gate {
	t.Helper()
	program, err := build("gate", "./tests/proc/gate")
	if err != nil {
		t.Fatal(err)
	}
	return gate{program: program, calls: calls}
}

// start runs cmd through the gate command, and handles the intercepted system calls until the process has ended.
func (g *gate) start(cmd *exec.Cmd) (*subprocess.Process, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ownEnd, childEnd := os.NewFile(uintptr(ends[0]), "gate"), os.NewFile(uintptr(ends[1]), "gate")
	cmd.Path, cmd.Args = g.program, append([]string{g.program, g.calls}, cmd.Args...)
	cmd.ExtraFiles = []*os.File{childEnd}
	process, err := subprocess.Start(cmd)
	childEnd.Close()
	if err != nil {
		ownEnd.Close()
		return nil, err
	}
	listener, err := receive(ownEnd)
	g.fail(err)
	if err == nil {
		go g.serve(listener, process.Exited())
	}
	return process, nil
}

// receive waits for the status message of the gate command and for the listener that comes with it.
func receive(socket *os.File) (listener int, err error) {
	defer socket.Close()
	conn, err := net.FileConn(socket)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return 0, err
	}
	message, rights := make([]byte, 200), make([]byte, unix.CmsgSpace(4))
	n, rightsLen, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(message, rights)
	if err != nil {
		return 0, fmt.Errorf("no message from the gate command: %w", err)
	}
	if text := string(message[:n]); text != "ok" {
		return 0, errors.New(text)
	}
	messages, err := unix.ParseSocketControlMessage(rights[:rightsLen])
	if err != nil || len(messages) != 1 {
		return 0, fmt.Errorf("the gate command sent no listener: %v", err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
}

// notification and answer correspond to the kernel's struct seccomp_notif and struct seccomp_notif_resp.
type notification struct {
	id         uint64
	pid, flags uint32
	data       [64]byte
}

type answer struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

// continueCall tells the kernel to execute an intercepted call. It is SECCOMP_USER_NOTIF_FLAG_CONTINUE.
const continueCall = 1

// serve calls g.handle for each system call, on a separate goroutine. It closes the listener when all of these calls
// have returned.
func (g *gate) serve(listener int, exited <-chan struct{}) {
	var waiting sync.WaitGroup
	defer unix.Close(listener)
	defer waiting.Wait()
	for {
		select {
		case <-exited:
			return
		default:
		}
		// The ioctl below blocks until the program makes another call. If the program ends instead, the ioctl would
		// block forever. So poll first, with a timeout.
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if n, err := unix.Poll(ready, 100); n < 1 || ready[0].Revents&unix.POLLIN == 0 {
			if err == nil && n == 1 {
				<-exited // only POLLHUP is set: no process uses the filter any more
			}
			continue
		}
		var call notification
		if control(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != 0 {
			continue // the calling process was killed
		}
		waiting.Go(func() { g.handle(&pendingCall{call, listener, exited}) })
	}
}

func control(fd int, request uint, argument unsafe.Pointer) syscall.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), uintptr(request), uintptr(argument))
	return errno
}
