package playground

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
)

const help = `upkeepctl …         the client, also as etcdctl and etcdutl; try upkeepctl help
fill                overwrites one key until the database is full
write 20 k# 10KB    puts 20 values of 10 KB, under the keys k1 to k20
status              shows the members
kill leader         causes a fault; help faults lists all of them
wait 1h             lets time pass
timeout 2 upkeepctl watch k
                    ends a command after 2 seconds; Ctrl-C ends it at once
printf 'TEXT' | upkeepctl txn
                    passes a text to a command

$rev is the current revision, and $url1 the address of m1. && joins commands.
Tab completes a word, and the arrow keys show earlier lines.
`

// terminal runs a command line. Its output includes its errors.
func (t *Tab) terminal(ctx context.Context, line string, out io.Writer) error {
	for _, part := range lab.Commands(line) {
		if !t.run(ctx, strings.TrimSpace(part), out) {
			break
		}
	}
	return nil
}

// run runs one command, and reports whether it has succeeded.
func (t *Tab) run(ctx context.Context, line string, out io.Writer) bool {
	if strings.Contains(line, "$rev") {
		line = strings.ReplaceAll(line, "$rev", t.revision(ctx))
	}
	word, _, _ := strings.Cut(line, " ")
	switch {
	case t.lab.Mission() && !slices.Contains(lab.Programs, word):
		if line == "help" {
			line = "member help"
		}
		printed, err := t.session.Command(ctx, line) // refuses commands that would simply remove the fault
		if printed == "" && err != nil {
			printed = err.Error() + "\n"
		}
		fmt.Fprint(out, printed)
		return err == nil
	case line == "help":
		fmt.Fprint(out, help)
		return true
	case line == "help faults":
		fmt.Fprint(out, verbs.HelpText(t.cluster.Supports))
		return true
	case line == "fill":
		line = "write 100 blob 1MB" // more than the largest quota
	case !lab.IsCommand(line):
		fmt.Fprintf(out, "unknown command %q; type help\n", word)
		return false
	}
	return t.runner.RunTo(ctx, t.session.Expand(line), out) == nil
}

// revision returns the highest revision of the members.
func (t *Tab) revision(ctx context.Context) string {
	status, _ := t.cluster.Status(ctx) // fails only if ctx has ended, and then the command fails, too
	var revision int64
	for _, m := range status.Members {
		revision = max(revision, m.Revision)
	}
	return strconv.FormatInt(revision, 10)
}

// serving returns the URL of the first member that serves clients, or "" if there is none.
func (t *Tab) serving(ctx context.Context) string {
	status, _ := t.cluster.Status(ctx) // as above
	for _, m := range status.Members {
		if m.Role != "" {
			return m.ClientURL
		}
	}
	return ""
}

// exitCode is the error of a program that has failed.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprint("exit status ", int(c)) }
func (c exitCode) ExitCode() int { return int(c) }

// startTime is about as long as a process takes to start. Meanwhile, the followers apply the writes of the previous command. Labs rely on this.
const startTime = 50 * time.Millisecond

// program runs upkeepctl, which also has the commands of etcdctl and etcdutl. It passes the endpoints as a flag, because all programs in the
// tab share one environment.
func (t *Tab) program(ctx context.Context, _ string, args []string, input string, out io.Writer) error {
	if !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--endpoints") }) {
		endpoints := t.runner.Endpoints()
		if len(args) > 0 && args[0] == "snapshot" {
			endpoints = cmp.Or(t.serving(ctx), endpoints) // a snapshot comes from one member
		}
		args = slices.Insert(slices.Clone(args), 0, "--endpoints="+endpoints)
	}
	time.Sleep(startTime)
	// An interrupted process prints nothing more, but a command would report the end of its context.
	out = untilDone{ctx, out}
	if code := command.RunContext(ctx, args, strings.NewReader(input), out, out); code != 0 {
		return exitCode(code)
	}
	return nil
}

// untilDone discards the output after the end of a context.
type untilDone struct {
	ctx context.Context
	out io.Writer
}

func (w untilDone) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return len(p), nil
	}
	return w.out.Write(p)
}
