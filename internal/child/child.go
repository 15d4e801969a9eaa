// Package child starts processes that end when this one ends, even if it is killed.
//
//	cmd := exec.Command("upkeep", "--name=m1")
//	cmd.SysProcAttr = child.Attributes(true)
//	input, err := child.Tie(cmd)
//	...
//	err = cmd.Start()
//	...
//	err = child.Bind(cmd.Process)
//
// On Linux, the attributes make the kernel kill the child. On Windows, Bind does the same with a job object. macOS has
// no such mechanism, so the child must end by itself. Tie connects its standard input to a pipe that closes when this
// process ends, and sets an environment variable that makes EndWithParent in the child watch the pipe. Tie works on
// every system.
package child

import (
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// variable is set in the environment of a child that must end when its standard input closes.
const variable = "UPKEEP_ENDS_WITH_INPUT"

// Tie makes the process that cmd starts end when this process ends, or when the returned pipe is closed. cmd.Wait also
// closes the pipe. Set cmd.Env before the call, and start cmd after it.
func Tie(cmd *exec.Cmd) (input io.Closer, err error) {
	cmd.Env = append(cmd.Env[:len(cmd.Env):len(cmd.Env)], variable+"=1")
	return cmd.StdinPipe()
}

// Environ returns the environment of this process, without the variable that Tie may have added. A member would report
// it as an unknown setting.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, variable+"=") })
}

// EndWithParent sends SIGTERM on the given channel when the parent process ends or closes the pipe. It does nothing
// unless the parent started this process with Tie.
func EndWithParent(signals chan<- os.Signal) {
	if os.Getenv(variable) == "" {
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // a read error also means that the parent has ended
		signals <- syscall.SIGTERM
	}()
}
