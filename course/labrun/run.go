package labrun

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/statustable"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/tty"
)

// Run implements lab.Cluster.
func (r *Runner) Run(ctx context.Context, line string) (printed string, err error) {
	var all bytes.Buffer
	out := &Limited{Out: &all}
	err = r.run(ctx, line, r.Plain, out)
	return cut(WithoutLogs(all.String()), out.dropped), err
}

// run runs a line in a new shell, so the learner's variables do not affect it.
func (r *Runner) run(ctx context.Context, line string, plain bool, out io.Writer) error {
	sh := shell.New(r.shellConfig(r.RunningEndpoint))
	if !plain {
		terminal := shell.Terminal{Out: out}
		if lab.IsShown(ctx) {
			terminal.Columns = tty.Columns(r.Window)
		}
		return sh.Run(ctx, line, terminal)
	}
	for _, command := range lab.Commands(line) {
		if err := runPlain(ctx, sh, command, r.Endpoints(), out); err != nil {
			return err
		}
	}
	return nil
}

func (r *Runner) every(ctx context.Context, c *shell.Call) error {
	pause, err := lab.ParseEvery(c.Args)
	if err != nil {
		return err
	}
	line, plain := shell.Join(c.Args[1:]...), isPlain(ctx)
	if plain {
		line = strings.Join(c.Args[1:], " ")
	}
	r.services.every(pause, func(ctx context.Context) { _ = r.run(ctx, line, plain, io.Discard) })
	return nil
}

func (r *Runner) serve(_ context.Context, c *shell.Call) error {
	if len(c.Args) != 2 {
		return errors.New("serve needs a name and a prefix")
	}
	return r.services.serve(r.Cluster.List()[0].ClientURL, c.Args[0], c.Args[1])
}

// verb executes a command of package verbs.
func (r *Runner) verb(ctx context.Context, c *shell.Call) error {
	words, flags := lab.SplitFlags(append([]string{c.Name}, c.Args...))
	if vocabulary.IsForClient(words) {
		return r.bareProgram(ctx, c)
	}
	command, _, err := lab.ParseVerb(words)
	if err != nil {
		return err
	}
	if _, outside := c.Path(command.Name); outside == nil {
		command.Dir = r.Dir
	}
	if len(flags) == 0 {
		return r.do(ctx, command, c.Out)
	}
	flags, dir, err := r.memberFlags(c, flags)
	if err != nil {
		return err
	}
	return r.startWith(ctx, command, flags, dir, c.Out)
}

func (r *Runner) do(ctx context.Context, command verbs.Command, out io.Writer) error {
	if err := verbs.Supported(r.Cluster, command); err != nil {
		return err
	}
	said, err := r.Cluster.Do(ctx, command)
	if err == nil {
		fmt.Fprintln(out, said)
	}
	return err
}

// status prints a table of the members that is narrow enough for the lab's part of the console.
func (r *Runner) status(ctx context.Context, c *shell.Call) error {
	status, err := r.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	rows, alarms := []string{"\trole\trevision\tfile\tin use"}, ""
	for _, m := range status.Members {
		role := cmp.Or(m.Role, m.State)
		if m.Cut {
			role += ", cut"
		}
		rows = append(rows, m.Name+"\t"+role+"\t"+statustable.Figures(m, humanize.IBytes)) // as in the console
		alarms = cmp.Or(alarms, strings.Join(m.Alarms, ", "))
	}
	if alarms != "" {
		rows = append(rows, "alarm: "+alarms)
	}
	_, err = fmt.Fprintln(c.Out, statustable.Format(rows))
	return err
}

// mostPrinted is how many bytes of a command's output are kept.
const mostPrinted = 16 << 10

// WithoutLogs replaces each JSON log line in a program's output with its message. The program's own warnings keep their
// fields, which name the variable or the setting that they are about.
func WithoutLogs(printed string) string {
	var out strings.Builder
	for line := range strings.Lines(printed) {
		var logged struct{ Level, Logger, Msg, Error string }
		if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(line), &logged) == nil && logged.Level != "" {
			if logged.Level != "info" && logged.Logger == "" {
				logged.Msg += fieldsOf(line)
			}
			line = logged.Msg + "\n"
			if logged.Error != "" {
				line = logged.Msg + ": " + logged.Error + "\n"
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

// fieldsOf formats the particular fields of a JSON log line.
func fieldsOf(line string) (text string) {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal([]byte(line), &fields) // the caller has checked the syntax
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains([]string{"level", "ts", "caller", "msg", "error", "stacktrace"}, name) {
			text += fmt.Sprintf(" %s=%s", name, fields[name])
		}
	}
	return text
}

// cut shortens a text, of which some bytes may have been dropped already.
func cut(text string, dropped int) string {
	kept := min(len(text), mostPrinted)
	if dropped += len(text) - kept; dropped == 0 {
		return text
	}
	return fmt.Sprintf("%s\n… and %d more bytes\n", strings.ToValidUTF8(text[:kept], ""), dropped)
}

// Endpoints returns the client addresses of all founding members. It excludes spare members, because a lab may never
// start them.
func (r *Runner) Endpoints() string {
	var urls []string
	members := r.Cluster.List()
	for _, m := range members[:min(r.Founders, len(members))] { // the command remove shortens the list
		urls = append(urls, strings.TrimPrefix(m.ClientURL, "http://"))
	}
	return strings.Join(urls, ",")
}
