package wide

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// command is a process that the clock includes. Its output goes to a pipe, as in a script.
type command struct {
	t      *trial
	cmd    *exec.Cmd
	errors bytes.Buffer
	// isClient is false for a command that does all the work itself.
	isClient bool
}

func (t *trial) command(program string, args ...string) *command {
	c := &command{t: t, cmd: exec.CommandContext(t.ctx, program, args...)}
	c.cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // without variables such as ETCDCTL_ENDPOINTS
	c.cmd.Stderr = &c.errors
	return c
}

// ctl returns a command of etcdctl or upkeepctl for the first member. Each argument is formatted with fmt.Sprint.
func (t *trial) ctl(args ...any) *command {
	flags := []string{
		"--endpoints", t.Endpoints[0], "--command-timeout", trialTimeout.String(),
		"--dial-timeout", trialTimeout.String(), // it also limits the login
	}
	flags = append(flags, t.ctlFlags...)
	if t.tokens[t.user] != "" {
		flags = append(flags, "--user", t.user+":"+password)
	}
	c := t.command(t.Ctl, slices.Concat(flags, t.words(args))...)
	c.isClient = true
	return c
}

// utl returns a command of etcdutl or upkeepctl.
func (t *trial) utl(args ...any) *command { return t.command(t.Utl, t.words(args)...) }

func (t *trial) words(args []any) (words []string) {
	for _, arg := range args {
		if text, ok := arg.([]byte); ok {
			arg = string(text)
		}
		words = append(words, fmt.Sprint(arg))
	}
	t.used[strings.Join(words[:min(2, len(words))], " ")] = true
	return words
}

func (c *command) withInput(text string) *command {
	c.cmd.Stdin = strings.NewReader(text)
	return c
}

// run executes a command that must succeed, and returns its output.
func (c *command) run() string { return c.exits(0) }

func (c *command) exits(status int) string {
	var output bytes.Buffer
	c.into(&output, status)
	return output.String()
}

// into executes a command that must end with a status.
func (c *command) into(output io.Writer, status int) {
	c.cmd.Stdout = output
	c.t.clock.start()
	err := c.cmd.Run()
	c.lap(time.Now())
	if c.cmd.ProcessState.ExitCode() != status {
		check(c.failed(cmp.Or(err, fmt.Errorf("exit status 0, want %d", status))))
	}
}

// prints executes a command that must succeed, and must print a text to one of its outputs.
func (c *command) prints(part string) { wantText(c.run()+c.errors.String(), part) }

// lines runs a command that has no end, until it has printed n lines. It returns the last one.
func (c *command) lines(n int) (last string) {
	output := bufio.NewReader(must(c.cmd.StdoutPipe()))
	c.during(func() {
		for range n {
			last = must(output.ReadString('\n'))
		}
	})
	return strings.TrimSuffix(last, "\n")
}

// during runs a command that has no end, until wait returns.
func (c *command) during(wait func()) {
	c.t.clock.start()
	check(c.cmd.Start())
	err := catch(wait)
	done := time.Now()
	_ = c.cmd.Process.Kill() // it may have ended
	_ = c.cmd.Wait()         // reports the kill
	c.lap(done)
	if err != nil {
		check(c.failed(err))
	}
}

func (c *command) lap(done time.Time) {
	var cpu time.Duration
	if state := c.cmd.ProcessState; state != nil && c.isClient {
		cpu = state.UserTime() + state.SystemTime()
	}
	c.t.clock.lapOfCommand(done, cpu)
}

func (c *command) failed(err error) error {
	return fmt.Errorf("%.300s: %w: %.300s", c.cmd, err, c.errors.String())
}

func countLines(text string) int { return strings.Count(text, "\n") }
