package subprocess

import (
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/upkeep-kv/upkeep/internal/child"
)

// longestStop is how long background processes may keep the output open after they were asked to stop.
const longestStop = 5 * time.Second

// RunGroup runs a command from exec.CommandContext in its own process group, and returns its output. When the
// command has ended, RunGroup ends its background processes. They may first stop gracefully,
// so that clusters can delete their data.
func RunGroup(cmd *exec.Cmd) ([]byte, error) {
	cmd.SysProcAttr = child.Attributes(true)
	group := &Process{cmd: cmd, group: true}
	cmd.Cancel = group.Kill
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	cmd.Stdout, cmd.Stderr = writer, writer
	err = cmd.Start()
	writer.Close()
	if err != nil {
		return nil, err
	}
	var output []byte
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		output, _ = io.ReadAll(reader) // an error also ends the output
	}()
	err = cmd.Wait()
	group.terminateChildren()
	select {
	case <-closed:
	case <-time.After(longestStop):
		reader.Close()
		<-closed
	}
	_ = group.Kill() // fails only for processes of another user
	return output, err
}
