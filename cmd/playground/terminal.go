package playground

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

const help = `etcdctl …           the client, also as etcdutl and upkeepctl; it talks to m1
undo 5              reverts the changes of revision 5
diff 5              shows what has changed since revision 5
etcd FLAGS          restarts the members with these flags; try etcd --help
fill                overwrites one key until the database is full
write 20 k# 10KB    puts 20 values of 10 KB, under the keys k1 to k20
status              shows the members
kill leader         causes a fault; help faults lists all of them
wait 1h             lets time pass
code 1              in a lab: shows a function of etcd next to that of Upkeep
again               in a lab: repeats the last question on a clean cluster
`

const shellHelp = `
This shell has the syntax of bash, and these tools: base64 cat clear cp curl
cut date dd du grep head jq ls mkdir mv rm seq sleep sort tail timeout tr
uniq wc.
$rev is the current revision, $url2 the address of m2, and $ENDPOINTS has all.
Tab completes a word, and Ctrl-C ends a command. You can paste several lines.
`

// commands returns the commands that only the shell of a tab has.
func (t *Tab) commands() map[string]shell.Command {
	return map[string]shell.Command{
		"help": t.help,
		"again": func(context.Context, *shell.Call) error { // in a lab, this line does not get past the page
			return errors.New("again, alone on its line, repeats the last question of a lab; " +
				"for a new cluster, press “Start again”")
		},
		"fill": func(ctx context.Context, c *shell.Call) error {
			if len(c.Args) > 0 {
				return fmt.Errorf("fill has no arguments, but got %q", c.Args)
			}
			return c.Run(ctx, "write", "100", "blob", "1MB") // more than the largest quota
		},
	}
}

func (t *Tab) help(ctx context.Context, c *shell.Call) (err error) {
	switch {
	case t.lab.Mission():
		err = c.Run(ctx, "member", "help")
		fmt.Fprint(c.Out, shellHelp)
	case slices.Equal(c.Args, []string{"faults"}):
		fmt.Fprint(c.Out, verbs.HelpText(t.cluster.Supports))
	default:
		fmt.Fprint(c.Out, help, shellHelp)
	}
	return err
}

// terminal runs a script. The request has the number of its step, a space, and the script.
func (t *Tab) terminal(ctx context.Context, request string, out io.Writer) error {
	step, script, _ := strings.Cut(request, " ")
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	limited := &labrun.Limited{Out: out, Full: stop}
	defer limited.Explain(out)
	keys := &keyboard{ctx: ctx, out: out, typed: make(chan string, typeAhead)}
	t.keyboards.Store(step, keys)
	defer t.keyboards.Delete(step)
	more := func(context.Context) (string, error) { return keys.readLine(askForMore) }
	terminal := shell.Terminal{Out: limited, Keyboard: keys, More: more, Around: t.session.Typed}
	_ = t.shell.Run(ctx, script, terminal) // the output has the errors
	return nil
}

// tellCommands writes the commands in a text from a guide, each with its prompt.
func tellCommands(_ context.Context, text string, out io.Writer) error {
	for _, command := range shell.Prompted(text) {
		if _, err := fmt.Fprintln(out, "$", command); err != nil {
			return err
		}
	}
	return nil
}

const (
	// startTime is about as long as a process takes to start. Meanwhile, the followers apply the writes of the previous
	// command. Labs rely on this.
	startTime = 50 * time.Millisecond
	// endTime is how long an interrupted program may clean up. Without a majority, that could take forever.
	endTime = 500 * time.Millisecond
	// byteTime makes the command write send 10 MB/s. Computing takes no time in a tab, so all values would otherwise be
	// in memory before the first commit.
	byteTime = 100 * time.Nanosecond
)

// program runs upkeepctl, which also has the commands of etcdctl and etcdutl.
func (t *Tab) program(ctx context.Context, c *shell.Call) error {
	time.Sleep(startTime)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, errOut := untilDone{ctx, cancel, c.Out}, untilDone{ctx, cancel, c.Err}
	host := command.Host{Environ: c.Env, Exec: func(ctx context.Context, words, variables []string) int {
		child := *c
		child.In, child.Out, child.Err, child.Env = nil, out, errOut, slices.Concat(c.Env, variables)
		return shell.Code(child.Run(ctx, words...))
	}}
	host.Name = c.Name
	if c.Keyboard != nil { // the checks of a lab have none
		host.Got = t.noteGet
	}
	in := c.In
	if keys, ok := c.Keyboard.(*keyboard); ok && in == nil {
		keys = keys.until(ctx)
		in, host.Secret = keys, func() (string, error) { return keys.readLine(askForSecret) }
	} else if in == nil {
		in = strings.NewReader("")
	}
	ended := make(chan int, 1)
	go func() { ended <- host.Run(ctx, c.Args, in, out, errOut) }()
	select {
	case code := <-ended:
		return shell.Status(code)
	case <-ctx.Done():
	}
	select {
	case <-ended:
	case <-time.After(endTime):
	}
	return shell.Status(1)
}

// untilDone makes a command behave like a process: it prints nothing once it is interrupted, and a closed pipe ends it.
type untilDone struct {
	ctx context.Context
	end func()
	out io.Writer
}

func (w untilDone) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return len(p), nil
	}
	n, err := w.out.Write(p)
	if err != nil {
		w.end()
	}
	return n, err
}
