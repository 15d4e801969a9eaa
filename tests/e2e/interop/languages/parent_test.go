//go:build unix

package languages

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// forkingTest starts a cluster, and a child that inherits the pipe to the cluster. Then it is killed. The child ends with its own input.
const forkingTest = `
import os, subprocess, sys
cluster = subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
cluster.stdout.readline()
if os.fork() == 0:
    os.close(1), os.close(2)
    sys.stdin.read()
    os._exit(0)
os.kill(os.getpid(), 9)
`

// startWithPipes starts a command. The input stays open until the test ends, even after the command has ended.
func startWithPipes(t *testing.T, name string, args ...string) (output *os.File) {
	t.Helper()
	theirInput, input, err := os.Pipe()
	check(t, err)
	output, theirOutput, err := os.Pipe()
	check(t, err)
	t.Cleanup(func() { input.Close(); output.Close() })
	cmd := exec.Command(name, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirInput, theirOutput, theirOutput
	check(t, cmd.Start())
	theirInput.Close()
	theirOutput.Close()
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	check(t, output.SetReadDeadline(time.Now().Add(patience)))
	return output
}

func TestClusterEndsWithKilledTest(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "python3")
	commands := []string{"upkeep local --virtual --json --members 1 --end-with-parent"}
	if runtime.GOOS == "linux" {
		commands = append(commands, "upkeep local --virtual --json --members 1")
	}
	for _, command := range commands {
		// The cluster has the other end of the output as its standard error.
		output := startWithPipes(t, "python3", append([]string{"-c", forkingTest}, strings.Fields(command)...)...)
		if text, err := io.ReadAll(output); err != nil || len(text) > 0 {
			t.Errorf("%s has not ended properly: %v\n%s", command, err, text)
		}
	}
}

// leaving starts two background processes that keep the FIFO $0 open. One of them ignores SIGTERM. Both end with their input, the FIFO $1.
const leaving = `
exec 3>"$0" 4<"$1"
trap '' TERM
cat <&4 >/dev/null 2>&1 &
trap - TERM
cat <&4 &
`

func TestExploreEndsBackgroundProcesses(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "sh", "mkfifo")
	held, input := t.TempDir()+"/held", t.TempDir()+"/input"
	check(t, exec.CommandContext(t.Context(), "mkfifo", held, input).Run())
	writer, err := os.OpenFile(input, os.O_RDWR, 0)
	check(t, err)
	defer writer.Close()
	reader, err := syscall.Open(held, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	check(t, err)
	defer syscall.Close(reader)
	cmd := exploring(t, "--", "sh", "-c", leaving, held, input)
	cmd.Env = append(cmd.Environ(), "UPKEEP_FAULTS=1:late") // a single run
	proc.Run(t, cmd)
	// A read fails with EAGAIN as long as a process has the FIFO open for writing.
	for begin := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if _, err := syscall.Read(reader, make([]byte, 1)); err == nil {
			return
		} else if time.Since(begin) > 30*time.Second {
			t.Fatalf("a background process is still running: %v", err)
		}
	}
}

// TestClusterOutlivesLauncher starts the cluster through a shell that only passes on its own input, and ends when the cluster is ready.
func TestClusterOutlivesLauncher(t *testing.T) {
	t.Parallel()
	output := startWithPipes(t, "sh", "-c", `exec 3<&0; mkfifo "$0"; upkeep local --virtual --json --members 1 <&3 >"$0" & head -n 1 "$0"`, t.TempDir()+"/line")
	line, err := bufio.NewReader(output).ReadBytes('\n')
	check(t, err)
	var c virtualCluster
	check(t, json.Unmarshal(line, &c))
	time.Sleep(time.Second) // a cluster that watches its parent would end meanwhile
	proc.Get(t, c.Control+"/status")
}
