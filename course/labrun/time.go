package labrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

func (r *Runner) wait(ctx context.Context, c *shell.Call) error {
	d, err := lab.ParseWait(c.Args)
	if err != nil {
		return err
	}
	if r.Virtual {
		return r.do(ctx, verbs.Command{Verb: "advance", By: d}, c.Out)
	}
	return routine.Sleep(ctx, d)
}

// longestSleep is the longest sleep that a virtual cluster does not skip. Other commands can run in the meantime.
const longestSleep = 15 * time.Second

func (r *Runner) sleep(ctx context.Context, c *shell.Call) error {
	d, err := shell.Seconds(strings.Join(c.Args, " "))
	if err != nil {
		return fmt.Errorf("sleep: %w", err)
	}
	if d <= longestSleep {
		return routine.Sleep(ctx, d)
	}
	return r.wait(ctx, &shell.Call{Args: []string{d.String()}, Out: io.Discard})
}

// timedOut is the exit status of the program timeout at its limit. For the lines of a lab, the status is 0.
const timedOut = 124

func timeout(status int) shell.Command {
	return func(ctx context.Context, c *shell.Call) error {
		limit, err := lab.ParseLimit(c.Name, c.Args)
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = c.Run(limited, c.Args[1:]...)
		// A member can notice the deadline a moment before the context does.
		if deadline, _ := limited.Deadline(); time.Now().Before(deadline) {
			return err
		}
		return shell.Status(status)
	}
}

// retry runs a command until it succeeds or the time is over, and prints the output of the last run.
func retry(ctx context.Context, c *shell.Call) error {
	limit, err := lab.ParseLimit(c.Name, c.Args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for attempt := *c; ; {
		var printed bytes.Buffer
		limited := &Limited{Out: &printed}
		attempt.Out = shell.Locked(limited)
		attempt.Err = attempt.Out
		err := attempt.Run(ctx, c.Args[1:]...)
		if err != nil && routine.Sleep(ctx, 200*time.Millisecond) == nil {
			continue
		}
		_, _ = printed.WriteTo(c.Out) // errors of the terminal are ignored
		limited.Explain(c.Err)
		return err
	}
}

const longestAwait = 50 * time.Second // the clock of the playground stops after a minute

// await runs a command until it has printed a line. Unlike a timeout, this shows that a watch has received an event.
func await(ctx context.Context, c *shell.Call) error {
	if len(c.Args) < 2 {
		return errors.New("await needs a line and a command, as in: await done upkeepctl watch k")
	}
	ctx, cancel := context.WithTimeout(ctx, longestAwait)
	defer cancel()
	out := &lookout{out: c.Out, wanted: c.Args[0], stop: cancel}
	c.Out = shell.Locked(out)
	if _ = c.Run(ctx, c.Args[1:]...); !out.found { // the status of an interrupted command means nothing
		return fmt.Errorf("%s has not printed the line %q", c.Args[1], out.wanted)
	}
	return nil
}

// lookout passes output on, and calls stop when it has seen a line.
type lookout struct {
	out           io.Writer
	wanted, begun string
	found         bool
	stop          func()
}

func (l *lookout) Write(p []byte) (int, error) {
	text := l.begun + string(p)
	l.begun = text[strings.LastIndexByte(text, '\n')+1:]
	l.begun = l.begun[:min(len(l.begun), len(l.wanted)+1)] // a longer line cannot match
	if strings.Contains("\n"+text, "\n"+l.wanted+"\n") {
		l.found = true
		defer l.stop()
	}
	return l.out.Write(p)
}
