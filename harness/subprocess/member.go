package subprocess

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/internal/timers"
)

// StartMember starts a member of a local cluster, which ends when this program ends, on every system. It calls onLine
// for each line of the output, and onExit after the last one. Both functions run on other goroutines.
func StartMember(program string, args, environ []string, onLine func(string), onExit func(error)) (*Process, error) {
	cmd := exec.Command(program, args...)
	cmd.Env = environ
	// The member gets its own process group, so that it does not receive Ctrl-C. Only this program receives it, and
	// then stops all members gracefully.
	cmd.SysProcAttr = child.Attributes(true)
	reader, writer := io.Pipe()
	cmd.Stdout = writer
	cmd.Stderr = writer
	input, err := child.Tie(cmd)
	if err != nil {
		return nil, err
	}
	p, err := startOnOwnThread(cmd)
	if err != nil {
		return nil, err
	}
	p.group = true
	p.input = input
	p.joined.Go(func() {
		var lines sync.WaitGroup
		lines.Go(func() { readLines(reader, onLine) })
		<-p.exited
		writer.Close()
		lines.Wait()
		onExit(p.err)
	})
	return p, nil
}

// startOnOwnThread is like Start, on a thread that lives as long as the process. The caller's thread might end earlier,
// and Linux would then kill the process.
func startOnOwnThread(cmd *exec.Cmd) (p *Process, err error) {
	start := func() (err error) {
		p, err = Start(cmd)
		return err
	}
	self, _ := os.Executable() // if it is unknown, members only start more slowly
	started := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if cmd.Path == self {
			err = timers.PassOn(start)
		} else {
			err = start()
		}
		close(started)
		if err == nil {
			<-p.exited
		}
	}()
	<-started
	return p, err
}

// readLines calls fn with each line. Lines longer than 64 KiB are passed in pieces.
func readLines(r io.Reader, fn func(string)) {
	lines := bufio.NewReaderSize(r, 64<<10)
	for {
		text, err := lines.ReadSlice('\n')
		if len(text) > 0 {
			fn(strings.TrimRight(string(text), "\r\n"))
		}
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
	}
}
